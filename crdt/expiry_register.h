// The expiry time of an AP key. Of concurrent expiry times, the latest wins.
//
// An expiry time belongs to the write that its writer saw. It does not apply to a concurrent write
// that replaces the value.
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
//
// Source  Zawirski et al., "Eventually Consistent Register Revisited", arXiv:1511.05010: a
//         multi-value register whose concurrent values are resolved by an order on the values.
#pragma once

#include <algorithm>
#include <cstdint>
#include <optional>
#include <tuple>
#include <vector>

#include "crdt/cell.h"
#include "crdt/expiry_context.h"
#include "crdt/siblings.h"
#include "crdt/version_vector.h"

namespace capstan {

struct Moment {
  enum class State : std::uint8_t {
    kOpen,
    kSealed,   // the deadline has passed
    kDeleted,  // a client deleted the key; a later expiry time saves nothing
  };

  std::int64_t ms = 0;
  std::int64_t lease = 0;  // the lease that the key is attached to; 0 for none
  Dot content;             // the dot of the key's register; empty for a counter or a collection
  State state = State::kOpen;
  // The register that first had this expiry time, if writes have kept the time since then.
  Dot origin = {};
  // What the writer had seen. An open time without a context counts as having seen everything.
  std::optional<ExpiryContext> seen = {};
  Counter totals = {};  // the key's own counter, as the writer saw it
  // The writer has seen an expiry of the key, and also the renewal that overrules it.
  bool continues = false;
  // A write at `quorum` or `all` has set this time or one that it replaces.
  bool at_quorum = false;
  // Set if the time follows a tentative expiry. The writer held none of these writes, although
  // `seen` covers them. `totals` then has the expired increments as resets.
  std::optional<ExpiryContext> expired = {};

  bool open() const { return state == State::kOpen; }
  // The time of a lease itself applies to every grant of its ID.
  bool fits_any_content() const { return lease != 0 && !content && seen; }
  Dot lineage() const { return origin ? origin : content; }
  // Whether this time was set on a key that had begun again without the register of `other`.
  bool follows(const Moment& other) const {
    return !content && other.content && other.lease == 0 && expired &&
           expired->covers(other.content);
  }
  // Whether the writer had seen a live increment of `slot`. A slot stores only a running total, so
  // the answer for an element is yes if the writer may have.
  bool saw_increments(const CounterSlot& slot, bool is_key) const {
    if (!seen || seen->covers(slot.dot())) return true;
    if (!is_key) return seen->covers({slot.actor, std::max(slot.begun, next(slot.seen))});
    const CounterSlot* then = totals.find(slot.actor);
    return then != nullptr && then->begun == slot.begun && then->last > slot.seen;
  }
  // Whether the last expiry or restoration of `cell` is unknown to the writer.
  bool misses_marks_of(const ReplicatedCell& cell) const {
    const auto is_known = [&](const Sibling& one) { return !seen || seen->covers(one.dot); };
    return !cell.siblings.empty() && std::ranges::none_of(cell.siblings.all(), is_known);
  }
  // Whether `dot` had expired for the writer, and a renewal on another replica has kept it.
  bool had_expired(const Dot& dot, const ReplicatedCell& cell) const {
    return open() && expired && expired->covers(dot) && misses_marks_of(cell);
  }
  // The first increments of `slot`, up to the first one that the writer may have held.
  CounterSlot unheld_prefix(CounterSlot slot, const ReplicatedCell& cell, bool is_key) const {
    if (!saw_increments(slot, is_key) || had_expired(slot.dot(), cell)) return slot;
    const CounterSlot* then =
        is_key && expired && misses_marks_of(cell) ? totals.find(slot.actor) : nullptr;
    if (then == nullptr || then->begun != slot.begun) then = &slot;
    slot.last = then->seen;
    slot.total = then->taken;
    return slot;
  }
  friend bool operator==(const Moment&, const Moment&) = default;
};

// Returns the times that apply while the key's register is `content`.
inline std::vector<Moment> applicable_expiries(const std::vector<Moment>& all, const Dot& content) {
  std::vector<Moment> out;
  for (const Moment& one : all) {
    const bool inherited =
        content && std::ranges::any_of(all, [&](const Moment& own) {
          return own.content == content && (own.lineage() == one.lineage() || one.follows(own));
        });
    const bool outlives_register = one.state == Moment::State::kSealed && !content;
    if (one.content == content || one.fits_any_content() || (inherited && one.lease == 0) ||
        outlives_register || one.state == Moment::State::kDeleted) {
      out.push_back(one);
    }
  }
  return out;
}

// Returns the time that decides whether the key is visible: a deletion, or else the latest one.
inline std::optional<Moment> latest_expiry(const std::vector<Moment>& times) {
  if (times.empty()) return std::nullopt;
  return *std::ranges::max_element(times, {}, [](const Moment& one) {
    return std::tuple(one.state == Moment::State::kDeleted, one.ms, one.open());
  });
}

inline bool has_seal(const std::vector<Moment>& times) {
  return !std::ranges::all_of(times, &Moment::open);
}

// Some of the live writes of a cell.
struct CellPart {
  bool has_register = false;
  Counter counter;  // a slot may end before the cell's slot does

  bool empty() const { return !has_register && counter.empty(); }
  friend bool operator==(const CellPart&, const CellPart&) = default;
};

inline CellPart visible_part(const ReplicatedCell& cell) {
  CellPart part{cell.has_register() && !cell.deletes, cell.visible_counter()};
  part.counter.drop([](const CounterSlot& slot) { return !slot.live(); });
  return part;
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
                      : time.seen->covers(dot) && !time.had_expired(dot, cell);
      };
      part.has_register |= held(seal) && std::ranges::none_of(times, [&](const Moment& time) {
                             return outlasts(time) && (!time.seen || held(time));
                           });
    }
    for (const CounterSlot& slot : counter.slots()) {
      const CounterSlot* removed = &slot;
      if (!seal.seen->covers(slot.dot())) {
        removed =
            is_key && seal.saw_increments(slot, true) ? seal.totals.find(slot.actor) : nullptr;
      }
      if (removed == nullptr || removed->last > slot.last) continue;
      CounterSlot prefix = slot;
      prefix.last = removed->last;
      prefix.total = removed->total;
      for (const Moment& time : times) {
        if (!outlasts(time)) continue;
        prefix = std::ranges::min(prefix, time.unheld_prefix(slot, cell, is_key), {},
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

}  // namespace capstan
