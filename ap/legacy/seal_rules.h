// Which writes a sealed expiry time (crdt/expiry_register.h) removes.
//
// For a counter or a collection, expiry is an observed-remove delete at the deadline. An open
// expiry time removes everything that its replica holds. A replica seals it with a causal context
// before it accepts writes that were made without knowledge of it. A sealed time removes only the
// writes in that context, except those that the writer of a later open time held.
//
//     a adds x, sets a deadline ──► the deadline passes, a seals with {x} ──┐
//     b adds y, unaware of the deadline ────────────────────────────────────┴──► all hold y
//
// The removal itself is tentative while a later time can still arrive (ap/replica/expiry_mark.h).
#pragma once

#include <algorithm>
#include <vector>

#include "crdt/expiry_register.h"

namespace capstan::ap::legacy {

// Whether the writer had seen a live increment of `slot`. A slot stores only a running total, so
// the answer for an element is yes if the writer may have.
inline bool saw_increments(const Moment& time, const CounterSlot& slot, bool is_key) {
  if (!time.seen || time.seen->covers(slot.dot())) return true;
  if (!is_key) return time.seen->covers({slot.actor, std::max(slot.begun, next(slot.seen))});
  const CounterSlot* then = time.totals.find(slot.actor);
  return then != nullptr && then->begun == slot.begun && then->last > slot.seen;
}

// Whether the last expiry or restoration of `cell` is unknown to the writer.
inline bool misses_marks_of(const Moment& time, const ReplicatedCell& cell) {
  const auto is_known = [&](const Sibling& one) {
    return !time.seen || time.seen->covers(one.dot);
  };
  return !cell.siblings.empty() && std::ranges::none_of(cell.siblings.all(), is_known);
}

// Whether `dot` had expired for the writer, and a renewal on another replica has kept it.
inline bool had_expired(const Moment& time, const Dot& dot, const ReplicatedCell& cell) {
  return time.open() && time.expired && time.expired->covers(dot) && misses_marks_of(time, cell);
}

// The first increments of `slot`, up to the first one that the writer may have held.
inline CounterSlot unheld_prefix(const Moment& time, CounterSlot slot, const ReplicatedCell& cell,
                                 bool is_key) {
  if (!saw_increments(time, slot, is_key) || had_expired(time, slot.dot(), cell)) return slot;
  const CounterSlot* then = is_key && time.expired && misses_marks_of(time, cell)
                                ? time.totals.find(slot.actor)
                                : nullptr;
  if (then == nullptr || then->begun != slot.begun) then = &slot;
  slot.last = then->seen;
  slot.total = then->taken;
  return slot;
}

inline bool has_seal(const std::vector<Moment>& times) {
  return !std::ranges::all_of(times, &Moment::open);
}

// Returns the writes of `cell` that the seals among `times` remove. `is_key` is false for an
// element. The result does not depend on the order of `times`.
//
// A counter slot stores only a running total. A later open time that held a part of a slot saves
// the rest too. A seal that saw a part of a slot removes that part only from the key's own counter.
inline CellPart sealed_part(const std::vector<Moment>& times, const ReplicatedCell& cell,
                            bool is_key) {
  CellPart part;
  const Counter counter = cell.visible_counter();
  for (const Moment& seal : times) {
    if (seal.open() || !seal.seen) continue;
    const auto outlasts = [&](const Moment& time) {
      return seal.state == Moment::State::kSealed && time.open() && time.ms > seal.ms;
    };
    if (cell.has_register() && !cell.deletes) {
      const Dot& dot = cell.tag.dot;
      const auto held = [&](const Moment& time) {
        return is_key ? time.content == dot
                      : time.seen->covers(dot) && !had_expired(time, dot, cell);
      };
      part.has_register |= held(seal) && std::ranges::none_of(times, [&](const Moment& time) {
                             return outlasts(time) && (!time.seen || held(time));
                           });
    }
    for (const CounterSlot& slot : counter.slots()) {
      const CounterSlot* removed = &slot;
      if (!seal.seen->covers(slot.dot())) {
        removed =
            is_key && saw_increments(seal, slot, true) ? seal.totals.find(slot.actor) : nullptr;
      }
      if (removed == nullptr || removed->last > slot.last) continue;
      CounterSlot prefix = slot;
      prefix.last = removed->last;
      prefix.total = removed->total;
      for (const Moment& time : times) {
        if (!outlasts(time)) continue;
        prefix = std::ranges::min(prefix, unheld_prefix(time, slot, cell, is_key), {},
                                  &CounterSlot::last);
      }
      const CounterSlot* longest = part.counter.find(slot.actor);
      if (!prefix.live() || (longest != nullptr && longest->last >= prefix.last)) continue;
      part.counter.take(prefix);
    }
  }
  return part;
}

// Whether `part` is all that is live in the register and the counter of `cell`.
inline bool is_whole(const CellPart& part, const ReplicatedCell& cell) {
  const Counter counter = cell.visible_counter();
  return part.has_register == (cell.has_register() && !cell.deletes) &&
         std::ranges::all_of(counter.slots(), [&](const CounterSlot& slot) {
           const CounterSlot* removed = part.counter.find(slot.actor);
           return !slot.live() || (removed != nullptr && removed->last == slot.last);
         });
}

}  // namespace capstan::ap::legacy
