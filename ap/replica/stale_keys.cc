#include "ap/replica/stale_keys.h"

#include <algorithm>
#include <utility>

#include "ap/key/mutants.h"
#include "ap/key/row_place.h"
#include "ap/replica/key_ledger.h"
#include "ap/replica/late_write.h"
#include "ap/replica/unstamped_deletes.h"
#include "ap/wire/packed.h"
#include "datatypes/counter_text.h"
#include "datatypes/data_removals.h"

namespace capstan::ap {

// A current actor needs no check, because of ap/replica/exposed_writes.h.
bool StaleKeys::undoes_delete(const LwwTag& write, Stamp deleted_until) const {
  return verdict_on({.stamp = write.stamp, .rival = deleted_until}) == Verdict::kConflict &&
         stability_.is_retired(write.dot.actor);
}

// Whether the cluster has not waited for the write.
bool StaleKeys::is_late(const Dot& write, const SyncSlice& slice) const {
  return stability_.is_retired(write.actor) && !slice.trimmed.covers(write) &&
         !stability_.trimmed().covers(write);
}

void StaleKeys::find(const StoredKey& ours, const ReplicatedKey::Arrival& arrival,
                     const SyncSlice& slice, const DeletedKeys* deleted) {
  if (key_mutants::stale_write_kept) return;
  find_incoming(ours, arrival, slice);
  // A crash can repeat a staged sync. Its deletes are known then, and the local writes are later.
  const bool is_repeated =
      arrival.we_saw.covers(arrival.they_saw) && !key_mutants::repeated_sync_discards;
  if (deleted != nullptr && arrival.state.is_whole && !is_repeated) {
    find_local(ours, arrival, slice, *deleted);
  }
}

// A side that has seen a slot start and no longer holds it has collected a removal of that start.
// Call this after the search for defeated additions, because the first finding of a slot decides.
void StaleKeys::find_slots(ByteView key, ByteView element, const KeyCell& cell,
                           const KeyCell& other, const VersionVector& other_saw) {
  for (const KeySlot& slot : cell.slots) {
    if (other.find(slot.actor) == nullptr && !other_saw.covers(slot.dot()) &&
        other_saw.covers(Dot{slot.actor, slot.begun}) && !slot.is_removed()) {
      found_.push_back({Found::Kind::kSlot, std::string(key), std::string(element), slot.dot()});
    }
  }
}

void StaleKeys::find_incoming(const StoredKey& ours, const ReplicatedKey::Arrival& arrival,
                              const SyncSlice& slice) {
  const bool sender_saw_deletes = arrival.they_saw.covers(stability_.trimmed());
  const CollectedDeletes& deletes = cells_.books().deletes();
  const KeyHead& head = arrival.before != nullptr ? *arrival.before : ours.head();
  for (const auto& [element, theirs] : arrival.state.cells) {
    const LwwTag& write = theirs.reg.tag;
    const bool is_old = theirs.reg.is_value() && !arrival.we_saw.covers(write.dot) &&
                        undoes_delete(write, stability_.forgotten());
    if (!is_old && theirs.slots.empty()) continue;
    const KeyCell& cell = ours.cells().get(element);
    const std::string row = row_at(ours.name(), element);
    if (is_old && !cell.reg.tag.dot) {
      const bool listed_only = sender_saw_deletes || !is_late(write.dot, slice);
      const Stamp hidden =
          listed_only ? Stamp() : deletes.until(hidden_register_of(ours.name(), element), true);
      if (undoes_delete(write, std::max(deletes.until(row, listed_only), hidden))) {
        found_.push_back({Found::Kind::kRegister, std::string(ours.name()), element, write.dot});
      }
    }
    const bool may_be_removed =
        !sender_saw_deletes && data::added_element(row) && !cell.exists(head.visible());
    for (const KeySlot& slot : theirs.slots) {
      if (may_be_removed && !slot.is_removed() && !arrival.we_saw.covers(slot.dot()) &&
          is_late(slot.dot(), slice) &&
          may_have_missed_removal(row, keys_, cells_.books(), arrival.they_saw)) {
        found_.push_back({Found::Kind::kAddition, std::string(ours.name()), element, slot.dot()});
      }
    }
    find_slots(ours.name(), element, theirs, cell, arrival.we_saw);
  }
}

void StaleKeys::find_local(const StoredKey& ours, const ReplicatedKey::Arrival& arrival,
                           const SyncSlice& slice, const DeletedKeys& deleted) {
  const auto has_unseen = [known = DotSpans(arrival.they_saw)](const CellSummary& some) {
    return !known.contains(some.writes);
  };
  arrival.state.scan_range(ours.cells(), has_unseen, [&](ByteView element, const KeyCell& cell) {
    const KeyCell& theirs = arrival.state.cells.get(element);
    const std::string row = row_at(ours.name(), element);
    const LwwTag& write = cell.reg.tag;
    if (cell.reg.is_value() && !theirs.reg.tag.dot && !arrival.they_saw.covers(write.dot) &&
        !exposed_.dots().covers(write.dot)) {
      const bool was_stable = stability_.trimmed().covers(write.dot);
      const Stamp hidden =
          was_stable ? Stamp() : deleted.until(hidden_register_of(ours.name(), element), true);
      if (undoes_delete(write, std::max(deleted.until(row, was_stable), hidden))) {
        found_.push_back(
            {Found::Kind::kRegister, std::string(ours.name()), std::string(element), write.dot});
      }
    }
    const bool may_be_removed = !theirs.exists(arrival.state.head.visible());
    for (const KeySlot& slot : cell.slots) {
      if (may_be_removed && !slot.is_removed() && !arrival.they_saw.covers(slot.dot()) &&
          is_late(slot.dot(), slice) && may_have_missed_removal(row, deleted)) {
        found_.push_back(
            {Found::Kind::kAddition, std::string(ours.name()), std::string(element), slot.dot()});
      }
    }
    find_slots(ours.name(), element, cell, theirs, arrival.they_saw);
    return true;
  });
}

std::string StaleKeys::take_found() {
  std::string bytes;
  for (const Found& found : std::exchange(found_, {})) {
    put_u8(bytes, std::to_underlying(found.kind));
    put_bytes(bytes, found.element);
    put_dot(bytes, found.write);
  }
  return bytes;
}

void StaleKeys::add_found(const std::string& key, ByteView bytes) {
  for (Reader in(bytes); !in.done();) {
    found_.push_back(
        {read_enum(in, Found::Kind::kAddition), key, std::string(in.bytes()), read_dot(in)});
    CAPSTAN_ASSERT(in.ok());  // the backend has verified the checksum
  }
}

// Returns whether a client has lost a write.
bool StaleKeys::discard(const Found& found) {
  const std::string row = row_at(found.key, found.element);
  std::shared_ptr<const StoredKey> key = keys_.read(found.key);
  const KeyCell cell = key->cells().get(found.element);
  const DotSpans visible = key->view(keys_.clock()).visible();
  key.reset();
  Books& books = cells_.books();
  if (found.kind == Found::Kind::kRegister) {
    if (cell.reg.tag.dot != found.write) return false;
    editor_.restamp(found.key, found.element, std::nullopt, std::nullopt);
    if (!cell.reg.is_shown(visible)) return false;
    editor_.log_durably(*keys_.read(found.key), {KeyLoss::Cause::kConcurrentWrite,
                                                 found.element,
                                                 found.write,
                                                 {cell.reg.value},
                                                 cell.reg.tag.stamp,
                                                 cell.reg.origin});
    return true;
  }
  const KeySlot* stale = cell.find(found.write.actor);
  if (stale == nullptr || stale->dot() != found.write || stale->is_removed()) return false;
  KeySlot removed = *stale;
  removed.removed = removed.last;
  editor_.join_slot(found.key, found.element, removed);
  const Sequence floor = stale->floor(visible);
  if (floor == stale->last) return false;
  const Amount sum = stale->total_at(stale->last) - stale->total_at(floor);
  if (found.kind == Found::Kind::kAddition) {
    books.addition_lost(row, found.write, {stability_.forgotten(), {}});
  } else if (sum == 0) {
    editor_.add(found.key, found.element, 0, stale->kind);  // the element stays present
    editor_.finish();
    return false;
  } else {
    editor_.log_durably(
        *keys_.read(found.key),
        {KeyLoss::Cause::kConcurrentWrite, found.element, found.write, {{}, sum, stale->kind}});
  }
  return true;
}

void StaleKeys::discard_found() {
  std::size_t count = 0;
  for (const Found& found : std::exchange(found_, {})) count += discard(found) ? 1 : 0;
  if (count == 0) return;
  journal_.report({true, "outlived",
                   std::to_string(count) +
                       " unreplicated values were discarded because they are older than "
                       "garbage-collected tombstones; see `capstan conflicts`"});
}

}  // namespace capstan::ap
