#include "ap/replica/stale_writes.h"

#include <algorithm>
#include <utility>

#include "ap/replica/late_write.h"
#include "ap/replica/moment.h"
#include "ap/replica/unstamped_deletes.h"
#include "ap/wire/mutants.h"
#include "datatypes/counter_text.h"
#include "datatypes/data_removals.h"

namespace capstan::ap {
namespace {

Verdict verdict_on_partly_seen(const CounterSlot& slot) {
  using enum LateWrite::Kind;
  return verdict_on(
      {.kind = slot.total != slot.taken ? kIncrement : kPresence, .is_partly_applied = true});
}

// Whether `seen` has the start of the slot but not its end. A slot that records a reset itself is
// trusted: the reset usually took everything, and otherwise the replicas differ until a comparison.
bool is_partly_seen(const CounterSlot& slot, const BucketContext& seen) {
  return !slot.seen && !seen.covers(slot.dot()) && seen.covers(Dot{slot.actor, slot.begun});
}

bool append_if_removed(const std::string& key, const Counter& additions,
                       const BucketContext& theirs, bool may_be_removed, KeyDots& out) {
  const Verdict verdict =
      verdict_on({.kind = LateWrite::Kind::kPresence, .may_be_removed = may_be_removed});
  if (verdict != Verdict::kConflict) return false;
  for (const CounterSlot& slot : additions.slots()) {
    if (slot.live() && !theirs.covers(slot.dot())) {
      out.emplace_back(key, Dot{slot.actor, StaleWrites::kLateAddition});
    }
  }
  return true;
}

}  // namespace

// A current actor needs no check, because of ap/replica/exposed_writes.h.
bool StaleWrites::undoes_delete(const LwwTag& write, Stamp deleted_until) const {
  return verdict_on({.stamp = write.stamp, .rival = deleted_until}) == Verdict::kConflict &&
         stability_.is_retired(write.dot.actor) && !mutants::outlived_return;
}

bool StaleWrites::is_stale(const std::string& key, const Cell& local,
                           const DeletedKeys& theirs) const {
  const Dot& dot = local.tag.dot;
  const bool was_stable = stability_.trimmed().covers(dot) && !mutants::stable_write_discarded;
  return !local.deletes && !exposed_.dots().covers(dot) &&
         undoes_delete(local.tag, theirs.until(key, was_stable));
}

// Whether only writes that the cluster has not waited for keep the element in its set.
bool StaleWrites::is_late_addition(const std::string& key, const Counter& counter,
                                   const Counter* other, const BucketContext& theirs,
                                   const SyncSlice& slice) const {
  if (!counter.live() || (other != nullptr && other->live()) || !data::added_element(key)) {
    return false;
  }
  bool found = false;
  for (const CounterSlot& slot : counter.slots()) {
    const Dot dot = slot.dot();
    if (!slot.live() || theirs.covers(dot)) continue;
    found = stability_.is_retired(dot.actor) && !slice.trimmed.covers(dot) &&
            !stability_.trimmed().covers(dot);
    if (!found) break;
  }
  return found;
}

void StaleWrites::find_local_slots(const std::string& key, const Counter& counter,
                                   const Counter* other, const BucketContext& theirs,
                                   const SyncSlice& slice, const DeletedKeys& deleted,
                                   KeyDots& out) {
  if (!is_late_addition(key, counter, other, theirs, slice) ||
      !append_if_removed(key, counter, theirs, may_have_missed_removal(key, deleted), out)) {
    find_slots(key, counter, other, theirs, out);
  }
}

void StaleWrites::find_incoming(const SyncSlice& slice, KeyDots& out) {
  if (mutants::outlived_return) return;
  const bool sender_saw_deletes =
      slice.vector.covers(stability_.trimmed()) && !mutants::surviving_write_discarded;
  for (const CellState& state : slice.cells) {
    if (state.state) continue;  // see ap/replica/stale_keys.h
    const BucketContext seen = causal_.context(bucket_of(state.key));
    const LwwTag write{state.stamp, state.dot};
    const bool is_old = state.dot && !state.deletes &&
                        undoes_delete(write, stability_.forgotten()) && !seen.covers(state.dot);
    const bool continues = std::ranges::any_of(
        state.counter.slots(), [&](const CounterSlot& slot) { return is_partly_seen(slot, seen); });
    const bool adds = !sender_saw_deletes && data::added_element(state.key);
    if (!is_old && !continues && !adds) continue;
    const std::optional<Cell> cell = cells_.load(state.key);
    const Counter* local = cell ? &cell->counter : nullptr;
    if (adds && is_late_addition(state.key, state.counter, local, seen, slice) &&
        append_if_removed(
            state.key, state.counter, seen,
            may_have_missed_removal(state.key, cells_.table(), cells_.books(), slice.vector),
            out)) {
      continue;
    }
    // Only the first part of a sync may carry the sender's horizon, which then becomes the own one.
    const bool was_stable =
        (slice.trimmed.covers(state.dot) || stability_.trimmed().covers(state.dot)) &&
        !mutants::stable_write_discarded;
    const bool listed_only = sender_saw_deletes || was_stable;
    if (is_old && (!cell || !cell->has_register()) &&
        undoes_delete(write, cells_.books().deletes().until(state.key, listed_only))) {
      out.emplace_back(state.key, state.dot);
    }
    find_slots(state.key, state.counter, local, seen, out);
  }
}

// If the other side has seen a slot start and no longer holds it, the slot was reset there.
void StaleWrites::find_slots(const std::string& key, const Counter& counter, const Counter* other,
                             const BucketContext& theirs, KeyDots& out) {
  if (mutants::outlived_return) return;
  for (const CounterSlot& slot : counter.slots()) {
    const bool held = other != nullptr && other->find(slot.actor) != nullptr;
    if (!held && is_partly_seen(slot, theirs)) out.emplace_back(key, slot.dot());
  }
}

void StaleWrites::log_loss(const std::string& key, const LwwTag& tag, const std::string& value) {
  Cell loser, winner;
  loser.tag = tag;
  loser.value = value;
  winner.tag.stamp = std::max(stability_.forgotten(), tag.stamp);
  winner.deletes = true;
  const Cell times = cells_.load(expiry_name(key)).value_or(Cell());
  cells_.books().lost(key, loser, winner, lost_deadline(key, loser, times));
}

void StaleWrites::discard_register(const std::string& key, const LwwTag& tag,
                                   const std::string& value) {
  log_loss(key, tag, value);
  deletes_.emplace_back(key, CounterSlot());
}

void StaleWrites::discard_slots(const std::string& key, Counter& counter, const KeyDots& drops) {
  counter.drop([&](const CounterSlot& slot) {
    if (!slot.live() || !std::ranges::binary_search(drops, std::pair(key, slot.dot())))
      return false;
    if (verdict_on_partly_seen(slot) == Verdict::kConflict) {
      log_loss(key, {{}, slot.dot()}, data::counter_text("0", slot.total, slot.kind));
    } else {
      cells_.books().merged(slot.dot());
    }
    deletes_.emplace_back(key, slot);
    return true;
  });
}

void StaleWrites::discard_addition(const std::string& key, const Actor& actor) {
  if (journal_.replaying() && mutants::discard_not_replayed) return;
  removed_additions_[key].insert(actor);
}

void StaleWrites::write_deletes() {
  std::size_t count = 0;
  for (const auto& [key, actors] : std::exchange(removed_additions_, {})) {
    const Cell cell = cells_.load(key).value_or(Cell());
    // After WAL replay, a client may have added the element again.
    const auto is_new = [&late = actors](const CounterSlot& slot) {
      return slot.live() && !late.contains(slot.actor);
    };
    if (!cell.live() || std::ranges::any_of(cell.counter.slots(), is_new)) continue;
    writer_.discard_additions(key, causal_.next_dot());
    ++count;
  }
  for (const auto& [key, slot] : std::exchange(deletes_, {})) {
    const std::optional<Cell> cell = cells_.load(key);
    if (!slot.actor.node) {
      if (cell && cell->has_register()) continue;  // written since
      writer_.write(key, std::nullopt, {.resets_counter = false});
    } else {
      if (cell && cell->counter.find(slot.actor) != nullptr) continue;
      Counter part;
      part.take(slot);
      writer_.reset(key, part);
      if (verdict_on_partly_seen(slot) == Verdict::kMerge) {
        writer_.add(key, 0, slot.kind);  // the element stays present
        continue;
      }
    }
    ++count;
  }
  if (count == 0) return;
  journal_.report({true, "outlived",
                   std::to_string(count) +
                       " unreplicated values were discarded because they are older than "
                       "garbage-collected tombstones; see `capstan conflicts`"});
}

}  // namespace capstan::ap
