#include "ap/replica/key_merger.h"

#include <algorithm>
#include <array>
#include <utility>

#include "ap/key/mutants.h"
#include "ap/key/row_place.h"
#include "ap/replica/key_ledger.h"
#include "core/util/sliced_task.h"
#include "crdt/key/conditions.h"
#include "datatypes/counter_text.h"

namespace capstan::ap {
namespace {

// A writer has seen its own earlier writes, and so has the receiver by the time of this one.
VersionVector with_earlier_writes(BucketContext context, const Dot& write) {
  VersionVector seen = context.vector();
  seen.raise(write.actor, {write.sequence.value - 1});
  return seen;
}

}  // namespace

bool KeyMerger::refuse(const std::string& key) {
  refused_.insert(xxh3(key));
  return false;
}

void KeyMerger::prefetch(const Delta& delta, const Update& update) const {
  const auto first = static_cast<std::size_t>(&update - delta.updates.data());
  std::array<ByteView, Memtable::kExpectedMax> keys;
  if (first % keys.size() != 0 || !keys_.is_active()) return;
  const std::size_t count = std::min(keys.size(), delta.updates.size() - first);
  for (std::size_t at = 0; at < count; ++at) keys[at] = delta.updates[first + at].key;
  keys_.expect(std::span(keys).first(count));
}

bool KeyMerger::accepts(const Delta& delta) {
  bool accepted = true;
  for (const Update& update : delta.updates) {
    prefetch(delta, update);
    if (keys_.holds(update.key) != (update.state != nullptr)) return false;
    if (!update.state) continue;
    const Bucket bucket = bucket_of(update.key);
    const Dot write{delta.origin, update.sequence};
    if (causal_.context(bucket).covers(write)) continue;
    if (keys_.partial_merges().has(update.key)) return false;
    if (update.state->head.writer(write.actor).converted == write.sequence) return false;
    if (!update.state->head.may_need_parts(write) || !keys_.may_refuse(update.key)) continue;
    VersionVector they_saw =
        with_earlier_writes({delta.deps, find_ahead(delta.ahead, bucket)}, write);
    they_saw.raise(write.actor, write.sequence);
    const VersionVector we_saw = causal_.context(bucket).vector();
    if (!keys_.read(update.key)->accepts({*update.state, they_saw, we_saw}, keys_.clock())) {
      accepted = refuse(update.key);
    }
  }
  return accepted;
}

bool KeyMerger::accepts(const std::vector<SyncSlice>& parts, bool is_staged) {
  bool accepted = true;
  for (const SyncSlice& part : parts) {
    for (const CellState& item : part.cells) {
      if (keys_.holds(item.key) != (item.state != nullptr)) return false;
      if (!item.state) continue;
      const Bucket bucket = bucket_of(item.key);
      const VersionVector we_saw = causal_.context(bucket).vector();
      if (we_saw.covers(item.state->head.seen()) || keys_.read(item.key)->is_empty()) continue;
      const VersionVector they_saw =
          BucketContext{part.vector, find_ahead(part.ahead, bucket)}.vector();
      const ReplicatedKey::Arrival arrival{*item.state, they_saw, we_saw};
      KeyEdit edit(keys_, item.key, {KeyEdit::Source::kSlice});
      StoredKey& key = edit.key();
      const std::size_t edges = key.upkeep().reserved.size();
      const bool is_accepted = is_staged && key.cells().has_elements()
                                   ? key.rules().reserve_totals(arrival)
                                   : key.accepts(arrival, keys_.clock());
      if (!is_accepted) {
        accepted = refuse(item.key);
      } else if (is_staged &&
                 (key.rules().reserve_values(arrival) || key.upkeep().reserved.size() != edges)) {
        edit.commit();
      }
    }
  }
  return accepted;
}

void KeyMerger::ask_for_keys(SyncRequest& request) {
  constexpr std::size_t kListedKeysMax = 65'536;
  if (!keys_.is_active()) return;
  request.stores_keys = true;
  requested_ = refused_;
  request.small_keys_whole = keys_.totals().with_garbage > 0;
  request.all_keys_whole = refused_.size() > kListedKeysMax;
  if (!request.all_keys_whole) request.whole_keys.assign(refused_.begin(), refused_.end());
}

void KeyMerger::sync_finished() {
  for (const std::uint64_t hash : std::exchange(requested_, {})) refused_.erase(hash);
}

void KeyMerger::merge(const Delta& delta, const Update& update) {
  constexpr std::size_t kCachedUpdatesMax = 1024;  // accepts() has fetched their heads
  if (delta.updates.size() > kCachedUpdatesMax) prefetch(delta, update);
  const Bucket bucket = bucket_of(update.key);
  const Dot write{delta.origin, update.sequence};
  const VersionVector we_saw = with_earlier_writes(causal_.context(bucket), write);
  VersionVector they_saw =
      with_earlier_writes({delta.deps, find_ahead(delta.ahead, bucket)}, write);
  they_saw.raise(write.actor, write.sequence);
  causal_.clock().observe(update.stamp);
  note_write(cells_.books(), write, *update.state);
  KeyEdit edit(keys_, update.key, {KeyEdit::Source::kDelta, update.ends, &they_saw});
  join(edit, {*update.state, they_saw, we_saw}, keys_.clock());
}

void KeyMerger::merge(const CellState& item, const SyncSlice& slice, const VersionVector& sender,
                      const DeletedKeys* deleted) {
  causal_.clock().observe(item.stamp);
  merge_item(item.key, *item.state, slice, sender, deleted, keys_.clock());
}

// A checkpoint that has begun another merge of the key is ahead of the record.
void KeyMerger::replay_part(const SyncSlice& part, const MergeClocks& clocks) {
  const CellState& item = part.cells.front();
  const auto logged = clocks.find(merge_id(item.key, *item.state, part));
  const PartialMerges& partial = keys_.partial_merges();
  if (logged == clocks.end() ||
      (partial.has(item.key) && partial.find(item.key, *item.state, part) == nullptr)) {
    return;
  }
  merge_item(item.key, *item.state, part, part.vector, nullptr,
             key_mutants::replayed_part_lacks_clock ? KeyClock() : logged->second);
}

void KeyMerger::merge_absent(const std::string& key, const SyncSlice& slice,
                             const VersionVector& sender, const DeletedKeys* deleted) {
  if (keys_.read(key)->is_empty()) return;
  merge_item(key, KeyState(), slice, sender, deleted, keys_.clock());
}

// Only a full sync can show that the sender has collected writes which are still here.
void KeyMerger::merge_item(const std::string& key, const KeyState& state, const SyncSlice& slice,
                           const VersionVector& sender, const DeletedKeys* deleted,
                           KeyClock clock) {
  const Bucket bucket = bucket_of(key);
  const VersionVector we_saw = causal_.context(bucket).vector();
  PartialMerges& partial = keys_.partial_merges();
  const PartialMerges::Merge* begun = partial.find(key, state, slice);
  if (begun == nullptr && !(slice.full && state.is_whole) && we_saw.covers(state.head.seen())) {
    return;
  }
  const KeyHead* before = begun != nullptr ? &begun->before : nullptr;
  if (begun != nullptr) clock = begun->clock;
  const VersionVector they_saw = BucketContext{sender, find_ahead(slice.ahead, bucket)}.vector();
  KeyEdit edit(keys_, key, {KeyEdit::Source::kSlice, false, &they_saw, state.continues(), before});
  const ReplicatedKey::Arrival arrival{state, they_saw, we_saw, before};
  if (state.continues() && begun == nullptr) {
    partial.begin(key, state, slice, edit.key().head(), clock);
  }
  if (!journal_.replaying()) stale_.find(edit.key(), arrival, slice, deleted);
  join(edit, arrival, clock);
  if (state.continues()) {
    partial.add_part(key, stale_.take_found());
  } else if (begun != nullptr) {
    const std::string found = partial.end(key);
    if (!journal_.replaying() && !key_mutants::stale_part_forgotten) stale_.add_found(key, found);
  }
}

void KeyMerger::join(KeyEdit& edit, const ReplicatedKey::Arrival& arrival, KeyClock clock) {
  StoredKey& key = edit.key();
  SlicedTask::count_work(1 + arrival.state.cells.size());
  if (is_lease(key.name()) && !journal_.replaying() &&
      !arrival.they_saw.covers(key.head().seen())) {
    merged_leases_.emplace(key.name());
  }
  if (arrival.before == nullptr) keys_.note_merge(key, arrival);
  const std::optional<ConcurrentConditions> conditions =
      arrival.before == nullptr && !journal_.replaying() && !key_mutants::conditions_unreported
          ? concurrent_conditions(key.head(), arrival)
          : std::nullopt;
  ReplicatedKey::Receipt receipt;
  if (journal_.replaying() && arrival.state.continues()) {
    // The clock keeps the totals that the logged expiry needs. This part takes no dot.
    receipt = key.rules().merge(arrival, {Actor(), {1}}, clock);
  } else if (journal_.replaying()) {
    receipt.losses = key.rules().join(arrival);
  } else {
    const Dot dot{causal_.actor(), {causal_.head().value + expired_.size() + 1}};
    receipt = key.rules().merge(arrival, dot, clock);
    if (KeyObserver* observer = editor_.observer(); observer && !arrival.state.continues()) {
      observer->merged(key, arrival, receipt.wrote ? dot : Dot(), clock);
    }
  }
  if (receipt.wrote) {
    expired_.emplace_back(key.name());
    counters_.try_emplace(expired_.back());
  }
  if (const auto owed = counters_.find(key.name()); owed != counters_.end()) {
    for (const auto& [element, cell] : arrival.state.cells) {
      const auto has_edge = [](const KeySlot& slot) { return slot.totals.size() > 1; };
      if (std::ranges::any_of(key.cells().get(element).slots, has_edge) &&
          !key_mutants::expiry_omits_totals) {
        owed->second.push_back(element);
      }
    }
  }
  if (conditions && (!conditions->are_of_elements || !receipt.losses.empty())) {
    cells_.books().conditions().add(key.name(), conditions->ours, conditions->theirs);
  }
  log_losses(key, arrival.state, receipt);
  note_arrived_losers(cells_.books(), key, arrival);
  edit.commit();
}

void KeyMerger::log_losses(const StoredKey& key, const KeyState& state,
                           const ReplicatedKey::Receipt& receipt) {
  const DotSpans visible = receipt.visible ? *receipt.visible : key.head().visible();
  for (const KeyLoss& loss : receipt.losses) {
    if (loss.cause == KeyLoss::Cause::kExpiry) {
      editor_.log_durably(key, visible, loss);
    } else {
      log_loss(cells_.books(), key, visible, loss);
    }
  }
  log_hidden_increments(key, state, visible);
}

// A value that is no number hides the concurrent increments. Only their writer knows that a slot
// has its final sum, unless it has retired.
void KeyMerger::log_hidden_increments(const StoredKey& key, const KeyState& state,
                                      const DotSpans& visible) {
  for (const auto& [element, theirs] : state.cells) {
    const KeyCell& cell = key.cells().get(element);
    if (cell.slots.empty() || !cell.reg.value) continue;
    if (!cell.reg.is_shown(visible) || data::exact_value(*cell.reg.value, CounterKind::kFloat)) {
      continue;
    }
    for (const KeySlot& slot : cell.slots) {
      const bool is_final = slot.actor.node == causal_.node() ||
                            (!journal_.replaying() && stability_.is_retired(slot.actor));
      const Amount sum = slot.total_at(slot.last) - slot.total_at(slot.floor(visible));
      if (!is_final || sum == 0 || slot.kind == CounterKind::kScore) continue;
      log_loss(cells_.books(), key, visible,
               {KeyLoss::Cause::kConcurrentWrite, element, slot.dot(), {{}, sum, slot.kind}});
    }
  }
}

void KeyMerger::finish() {
  if (!expired_.empty() || stale_.has_found()) write_followers();
  report_revived();
}

// A stale write is discarded by now, so one that remains violates I9 of ap/replica/replica.h.
void KeyMerger::report_revived() {
  std::erase_if(keys_.revived(), [this](const KeyStore::Revived& one) {
    if (keys_.partial_merges().has(one.key)) return false;
    if (keys_.read(one.key)->cells().get(one.element).reg.tag.dot == one.write) {
      ++resurrections_;
      journal_.report_revived(key_of_row(row_at(one.key, one.element)));
    }
    return true;
  });
}

// The dependencies of these writes include the whole merge, so they carry the final state.
void KeyMerger::write_followers() {
  writer_.set_follows_merge(!key_mutants::expiry_logged_apart);
  for (const std::string& key : std::exchange(expired_, {})) {
    KeyEdit edit(keys_, key, {KeyEdit::Source::kUpkeep});
    editor_.publish(edit, counters_.at(key), true);
  }
  counters_.clear();
  stale_.discard_found();
  if (!key_mutants::expiry_logged_apart) writer_.set_follows_merge(false);
}

}  // namespace capstan::ap
