#include "ap/replica/wal_replay.h"

#include <algorithm>
#include <ranges>
#include <string>
#include <utility>

#include "ap/key/mutants.h"
#include "ap/replica/saved_state.h"
#include "ap/replica/staged_pieces.h"
#include "ap/wire/mutants.h"
#include "ap/wire/packed.h"
#include "core/util/check.h"
#include "core/util/hash.h"

namespace capstan::ap {
namespace {

// Returns the dot of the mark that a start after a gap logs first, or no dot for another record.
Dot gap_mark(const RecoveredRecord& record) {
  if (record.type != RecordType::kMark) return {};
  const Result<LogRecord> mark = read_record(record);
  if (!mark || mark->kind != RecordKind::kInUse) return {};
  return (mark->dot.sequence.value & kGapRecovered) == kGapRecovered ? mark->dot : Dot();
}

bool begins_keys(const RecoveredRecord& record) {
  if (record.type != RecordType::kMark) return false;
  const Result<LogRecord> mark = read_record(record);
  return mark && mark->kind == RecordKind::kStoresKeys && !mark->dot;
}

Delta delta_of(const LogRecord& record) {
  Result<Delta> delta = unpack_delta(record.packed);
  CAPSTAN_ASSERT(delta);
  return *std::move(delta);
}

}  // namespace

bool WalReplay::run(const Recovered& recovered) {
  const auto provisional_start = [this] { return causal_.last_incarnation(provisional_.dots()); };
  if (provisional_start() == 0) provisional_.close();  // another node's backup
  const GapRecovery recovery = checkpointed_recovery();
  const Incarnation checkpointed = std::max({recovery.start, exposed_.sound_actor().incarnation,
                                             causal_.last_incarnation(causal_.vector())});
  // Positions start again if the whole WAL is lost. The mark of that start ends the obsolete part.
  const auto is_obsolete = [&](const RecoveredRecord& record) {
    return record.position < recovery.position &&
           gap_mark(record).actor.incarnation < recovery.start;
  };
  // The checkpoint can be ahead of the conversion's first record.
  const RecoveredRecord* first_of_keys = recovered.records.data();
  for (const RecoveredRecord& record : recovered.records) {
    if (keys_.is_active() && begins_keys(record)) first_of_keys = &record;
  }
  bool gap = !recovered.impaired.empty();
  for (const RecoveredRecord& record : recovered.records | std::views::drop_while(is_obsolete)) {
    holds_record_ = &record < first_of_keys;
    if (record.position < rebuild_.first_wal_position()) continue;
    if (gap && record.position >= std::max(recovered.impaired_position, recovered.impaired_last)) {
      const Incarnation start = start_after_gap(record, checkpointed);
      gap = start == 0;
      if (provisional_start() < start) provisional_.close();
    }
    const Result<LogRecord> read = read_record(record);
    CAPSTAN_ASSERT(read);  // the WAL has verified its checksums
    replay(*read, gap && record.position >= recovered.impaired_position);
    if (std::exchange(has_skipped_, false) && !mutants::skipped_delta_no_gap) {
      gap = !recovered.impaired.empty();
    }
  }
  if (gap) provisional_.close();  // the first contact may be in the gap
  exposed_.set_sound_actor({});   // this start has not heard from any peer yet
  return gap;
}

void WalReplay::record_gap(const Recovered& recovered, Journal& journal) {
  journal.log_mark(mark_of(RecordKind::kInUse, causal_.actor(), gap_number()));
  for (const auto& [name, list] : causal_.retired().lists()) {
    if (!mutants::lists_precede_gap) journal.log_mark(mark_past_lives(list));
  }
  std::string row;
  put_actor(row, causal_.actor());
  put_varint(row, recovered.records.empty() ? 0 : recovered.records.back().position + 1);
  table_.put(Space::kMeta, kGapName, std::move(row));
}

WalReplay::GapRecovery WalReplay::checkpointed_recovery() const {
  const auto row = table_.get(Space::kMeta, kGapName);
  if (!row || mutants::gap_forgotten) return {};
  Reader in(*row);
  const Actor actor = read_actor(in);
  const std::uint64_t position = in.varint();
  CAPSTAN_ASSERT(in.done());
  return actor.node == causal_.node() ? GapRecovery{actor.incarnation, position} : GapRecovery();
}

std::uint64_t WalReplay::gap_number() const {
  std::string bytes;
  put_vector(bytes, causal_.vector());
  put_u64(bytes, causal_.ahead_hash());
  if (keys_.is_active()) put_u8(bytes, 1);
  return xxh3(bytes) | kGapRecovered;
}

// A gap stays in the WAL after the start that recovered from it. That start's records do not depend
// on the missing ones, provided that replay has reached the same state or a later checkpoint.
// Returns its incarnation if `record` is its first one and this holds, and otherwise 0.
Incarnation WalReplay::start_after_gap(const RecoveredRecord& record,
                                       Incarnation checkpointed) const {
  const Dot mark = gap_mark(record);
  const Incarnation start = mark.actor.incarnation;
  return checkpointed >= start || mark.sequence.value == gap_number() ? start : 0;
}

void WalReplay::replay(const LogRecord& record, bool after_gap) {
  if (record.kind != RecordKind::kSlice || after_gap) parts_.clear();
  switch (record.kind) {
    case RecordKind::kAfterMerge:
      return followers_.push_back(delta_of(record));
    case RecordKind::kLocal:
    case RecordKind::kBroughtBack:
      return replay_batch(record, after_gap);
    case RecordKind::kRemote:
      replay_delta(record, delta_of(record), after_gap);
      return replay_followers();
    case RecordKind::kSlice:
      if (!after_gap && !holds_record_) replay_slice(record);
      return;
    case RecordKind::kClean:
      return exposed_.set_sound_actor({});
    case RecordKind::kInUse:
      if (record.dot.sequence.value == kRebuildEnds && !after_gap) rebuild_.mark_filled();
      if (record.dot.sequence.value == kBatchContinues) continuing_actor_ = record.dot.actor;
      return replay_provisional(record, after_gap);
    case RecordKind::kSound:
      followers_.clear();  // a new start logs this before its first merge
      exposed_.set_sound_actor(record.dot.actor);
      return replay_provisional(record, after_gap);
    case RecordKind::kAllHeeded:
      return exposed_.clear();
    case RecordKind::kStoresKeys:
      if (!keys_.is_active() && !record.dot) use_keys_();
      return;
    case RecordKind::kEpisode:
      return keep_episode(table_, record.episode);
    case RecordKind::kVoter:
      return table_.put(Space::kMeta, kVoterName, record.row);
    case RecordKind::kConflicts:
      for (const Loss& loss : record.losses) conflicts_.add(loss);
      return;
    case RecordKind::kGroup:
      return peers_.set_group(record.group);
    case RecordKind::kPastLives:
      causal_.retired().learn(record.past_lives);
      return;
  }
}

// The checkpoint can be newer than the record. The HLC must not fall below a stored timestamp, and
// the corrections of those can be in a gap.
void WalReplay::replay_provisional(const LogRecord& record, bool after_gap) {
  const std::uint64_t number = record.dot.sequence.value;
  if (number % 2 == 1 && number != kProvisionalBegins) return;
  provisional_actor_ = number == kProvisionalBegins ? record.dot.actor : Actor();
  if (number == kProvisionalBegins || !provisional_.any() ||
      record.dot.actor.incarnation < causal_.last_incarnation(provisional_.dots())) {
    return;
  }
  if (number != 0) causal_.clock() = Hlc({number});
  if (after_gap && !mutants::clock_falls_after_gap) causal_.clock().observe(provisional_stamp_());
  provisional_.close();
}

bool WalReplay::is_provisional(const Actor& actor) const {
  return actor == provisional_actor_ || provisional_.dots().of(actor);
}

void WalReplay::replay_batch(const LogRecord& record, bool after_gap) {
  Delta delta = delta_of(record);
  if (!batch_parts_.empty()) {
    const Delta& before = batch_parts_.back().second;
    if (before.origin != delta.origin || next(before.last) != delta.first) batch_parts_.clear();
  }
  const bool continues = std::exchange(continuing_actor_, {}) == delta.origin;
  batch_parts_.emplace_back(record, std::move(delta));
  if (continues) return;
  for (auto& [head, part] : std::exchange(batch_parts_, {})) {
    replay_delta(head, std::move(part), after_gap);
  }
}

void WalReplay::replay_delta(const LogRecord& record, Delta delta, bool after_gap) {
  if (causal_.covers(delta)) return;
  if (!causal_.follows(delta) || !causal_.expand(delta)) {
    has_skipped_ = true;
    return;
  }
  const auto has_layout = [this](const Update& update) {
    return keys_.holds(update.key) == (update.state != nullptr);
  };
  if (after_gap &&
      !(causal_.has_dependencies(delta) && std::ranges::all_of(delta.updates, has_layout))) {
    return;
  }
  const Dot last{delta.origin, delta.last};
  if (record.kind != RecordKind::kRemote) exposed_.add({delta.updates.front().stamp, last});
  if (record.kind == RecordKind::kBroughtBack) rebuild_.mark_restored(record.row);
  if (record.kind == RecordKind::kLocal && is_provisional(last.actor)) {
    provisional_.add(last, causal_.clock().last());
  } else {
    provisional_.close();
  }
  applier_.apply(delta);
}

void WalReplay::replay_slice(const LogRecord& record) {
  Result<SyncSlice> slice = unpack_slice(record.packed);
  CAPSTAN_ASSERT(slice);
  if (!parts_.empty()) {
    const SyncSlice& before = parts_.back().first;
    const bool follows = slice->session == before.session && slice->run == before.run &&
                         slice->number == before.number + 1;
    if (!follows) parts_.clear();
  }
  const bool unfinished = slice->unfinished;
  parts_.emplace_back(*std::move(slice), record.slice);
  if (unfinished) return;
  replay_key_parts();
  for (const auto& [part, context] : std::exchange(parts_, {})) applier_.apply(part, context);
  replay_followers();
}

// A staged sync logs one bucket at a time. The parts stay staged, as its other pieces do.
void WalReplay::replay_key_parts() {
  MergeClocks clocks;
  for (auto& [part, context] : parts_) clocks.merge(context.merges);
  if (clocks.empty() || key_mutants::replay_omits_parts) return;
  each_staged_key_part(table_, static_cast<Bucket>(parts_.front().first.first_bucket),
                       [&](const SyncSlice& part) { applier_.keys().replay_part(part, clocks); });
}

// A crash can have cut off their merge. The next start may repeat it, and has then written its own.
void WalReplay::replay_followers() {
  std::vector<Delta> followers = std::exchange(followers_, {});
  for (Delta& delta : followers) {
    if (delta.origin != followers.back().origin || causal_.covers(delta) ||
        !causal_.follows(delta) || !causal_.expand(delta) || !causal_.has_dependencies(delta)) {
      continue;
    }
    const Dot last{delta.origin, delta.last};
    exposed_.add({delta.updates.front().stamp, last});
    // A staged sync can be published before the first contact with a peer.
    if (is_provisional(last.actor) && !key_mutants::replayed_expiry_verified) {
      provisional_.add(last, causal_.clock().last());
    }
    applier_.apply(delta);
  }
}

}  // namespace capstan::ap
