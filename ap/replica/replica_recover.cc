// Coming back: the base as the last checkpoint left it, then the log. Records that the base already
// covers are passed over dot by dot, so it does not matter how far the checkpoint was ahead.
#include <algorithm>
#include <utility>

#include "ap/replica/log_record.h"
#include "ap/replica/refill.h"
#include "ap/replica/replica.h"
#include "ap/replica/saved_state.h"
#include "ap/wire/mutants.h"
#include "ap/wire/packed.h"
#include "core/storage/incarnation.h"
#include "core/util/check.h"
#include "core/util/hash.h"

namespace capstan::ap {
namespace {

std::uint64_t gap_recovery_number(const Replica& replica) {
  std::string bytes;
  put_vector(bytes, replica.vector());
  put_u64(bytes, replica.ahead_hash());
  return xxh3(bytes) | kGapRecovered;
}

// A gap stays in the WAL after the start that recovered from it. That start's records do not depend
// on the missing ones, provided that replay has reached the same state or a later checkpoint.
// Returns its incarnation if `record` is its first one and this holds, and otherwise 0.
Incarnation start_after_gap(const RecoveredRecord& record, const Replica& replica,
                            Incarnation checkpointed) {
  if (record.type != RecordType::kMark) return 0;
  const Result<LogRecord> mark = read_record(record);
  if (!mark || mark->kind != RecordKind::kInUse) return 0;
  const std::uint64_t number = mark->dot.sequence.value;
  if ((number & kGapRecovered) != kGapRecovered) return 0;
  const Incarnation start = mark->dot.actor.incarnation;
  return checkpointed >= start || number == gap_recovery_number(replica) ? start : 0;
}

}  // namespace

void Replica::save() {
  close_batch();
  SavedState state{.vector = vector_,
                   .ahead = AheadVectors(ahead_.begin(), ahead_.end()),
                   .trimmed = trimmed_,
                   .clock = clock_.last(),
                   .forgotten = forgotten_,
                   .exposed = exposed_,
                   .exposed_from = exposed_from_,
                   .sound = sound_,
                   .revision = revision_,
                   .keys = keys_,
                   .tombstones = tombstones_};
  std::ranges::transform(bucket_digests_, state.digests.begin(), &Digest::sum);
  table_.put(Space::kMeta, kStateName, encode_state(state));
  if (!group_.empty()) table_.put(Space::kMeta, kGroupName, group_);
  past_lives_.save(table_);
  provisional_.save(table_, vector_);
  books_.save();
}

void Replica::note_episode(const std::string& encoded) {
  keep_episode(table_, encoded);
  log_record(RecordType::kMark, mark_episode(encoded), nullptr);
}

void Replica::recover(const Recovered& recovered) {
  if (const auto stored = table_.get(Space::kMeta, kStateName)) {
    SavedState state = decode_state(*stored);
    vector_ = std::move(state.vector);
    for (auto& [bucket, vector] : state.ahead) ahead_[bucket] = std::move(vector);
    trimmed_ = std::move(state.trimmed);
    clock_ = Hlc(state.clock);
    forgotten_ = state.forgotten;
    exposed_ = std::move(state.exposed);
    exposed_from_ = state.exposed_from;
    sound_ = state.sound;
    revision_ = state.revision;
    keys_ = state.keys;
    tombstones_ = state.tombstones;
    for (std::size_t i = 0; i < kBuckets; ++i) {
      bucket_digests_[i] = Digest(state.digests[i]);
      digest_.add(state.digests[i]);
    }
  }
  if (const auto stored = table_.get(Space::kMeta, kGroupName)) group_ = *stored;
  const std::uint64_t from = recover_refill();
  past_lives_.load(table_);
  provisional_.load(table_, vector_);
  if (last_incarnation(provisional_.dots()) == 0) provisional_.close();  // another node's backup
  books_.load();
  moments_.load();
  replaying_ = true;
  rebuild_index();
  const Incarnation checkpointed = std::max(sound_.incarnation, last_incarnation(vector_));
  bool gap = !recovered.impaired.empty();
  for (const RecoveredRecord& record : recovered.records) {
    if (record.position < from) continue;  // told by a base that is no more
    if (gap && record.position >= std::max(recovered.impaired_position, recovered.impaired_last)) {
      const Incarnation start = start_after_gap(record, *this, checkpointed);
      gap = start == 0;
      if (last_incarnation(provisional_.dots()) < start) provisional_.close();
    }
    replay(record, gap && record.position >= recovered.impaired_position);
  }
  replaying_ = false;
  if (gap) provisional_.close();  // the first contact may be in the gap
  sound_ = {};  // whatever the life before had heard, this one has heard nobody yet
  replayed_parts_.clear();
  choose_actor();
  if (gap) {
    log_record(RecordType::kMark, mark_of(RecordKind::kInUse, actor_, gap_recovery_number(*this)),
               nullptr);
  }
  if (!group_.empty()) group_hash_ = xxh3(group_);
  durable_ = snapshot();
}

// What is not known to be stable, from the cells themselves; a pass over the base only where there
// is something to find.
void Replica::rebuild_index() {
  if (tombstones_ == 0 && ahead_.empty() && trimmed_.covers(vector_)) return;
  table_.scan(Space::kCell, {}, {}, [&](ByteView key, ByteView bytes) {
    const Cell cell = decode_cell(bytes);
    const bool gone = cell.has_gone();
    cell.each_dot([&](const Dot& dot) {
      if (is_beginning(dot)) return;
      if (gone || !trimmed_.covers(dot)) index_.add(bucket_of(key), dot, std::string(key), gone);
    });
    return true;
  });
}

// Behind a gap in the log a record may build on what is missing. A delta says what it builds on, so
// the gate decides; a slice builds on everything we had, so it cannot be taken. Peers have it all.
//
// The parts of a bucket count together or not at all: the disk may have taken some of them when the
// crash came, and cells that no vector covers would be news to nobody and evidence against us.
void Replica::replay(const RecoveredRecord& record, bool behind_gap) {
  const Result<LogRecord> read = read_record(record);
  CAPSTAN_ASSERT(read);  // the log has checked its checksums
  if (read->kind != RecordKind::kSlice || behind_gap) replayed_parts_.clear();
  replay_provisional(*read);
  switch (read->kind) {
    case RecordKind::kLocal:
    case RecordKind::kBroughtBack:
    case RecordKind::kRemote: {
      Result<Delta> delta = unpack_delta(read->packed);
      CAPSTAN_ASSERT(delta);
      const Sequence have = vector_.of(delta->origin);
      if (have >= delta->last || delta->first > next(have) || !add_past_lives(*delta)) break;
      if (behind_gap && !admits(*delta)) break;
      if (read->kind != RecordKind::kRemote) {
        note_exposed({delta->updates.front().stamp, {delta->origin, delta->last}});
      }
      if (read->kind == RecordKind::kBroughtBack) is_back(read->row);
      if (read->kind == RecordKind::kLocal &&
          (delta->origin == replayed_provisional_ || provisional_.dots().of(delta->origin))) {
        provisional_.add({delta->origin, delta->last}, clock_.last());
      } else {
        provisional_.close();
      }
      apply(*delta);
      break;
    }
    case RecordKind::kSlice: {
      if (behind_gap) break;
      Result<SyncSlice> slice = unpack_slice(read->packed);
      CAPSTAN_ASSERT(slice);
      if (!replayed_parts_.empty()) {
        const SyncSlice& before = replayed_parts_.back().first;
        const bool follows = slice->session == before.session && slice->run == before.run &&
                             slice->number == before.number + 1;
        if (!follows) replayed_parts_.clear();
      }
      const bool unfinished = slice->unfinished;
      replayed_parts_.emplace_back(
          *std::move(slice),
          SliceContext{read->vector, read->drops, read->cover, read->trimmed, read->forgotten});
      if (unfinished) break;
      for (const auto& [part, context] : std::exchange(replayed_parts_, {})) apply(part, context);
      break;
    }
    case RecordKind::kClean:
      sound_ = {};
      break;
    case RecordKind::kInUse:
      if (read->dot.sequence.value == kRebuildEnds && refill_.filling && !behind_gap) {
        refill_.filling = false;
        table_.put(Space::kMeta, kRefillName, encode_refill(refill_));
      }
      break;
    case RecordKind::kEpisode:
      keep_episode(table_, read->episode);
      break;
    case RecordKind::kSound:
      sound_ = read->dot.actor;
      break;
    case RecordKind::kAllHeeded:
      exposed_ = {};
      exposed_from_ = {};
      break;
    case RecordKind::kGroup:
      group_ = read->group;
      break;
    case RecordKind::kPastLives:
      past_lives_.learn(read->past_lives);
      break;
  }
}

// Even a clean shutdown does not let the actor continue: the directory could be a copy, and the
// original could have issued more dots. (I1)
void Replica::choose_actor() {
  const Incarnation last = last_incarnation(shown());
  actor_ = {options_.node, options_.incarnation};
  if (actor_.incarnation <= last) actor_.incarnation = incarnation_above(last, rng_.next());
  if (mutants::reuse_actor) actor_.incarnation = 1;
  for (auto& [id, peer] : peers_) peer.next = next(vector_.of(actor_));
}

}  // namespace capstan::ap
