// Counter with observed reset: every actor adds in a slot of its own, and a reset takes away
// exactly what its maker had seen.
//
//     a adds 3 ──► b sees it and resets ──┐
//     a adds 2, unaware of the reset ─────┴──► all read 2
//
// It is there (live) as long as one addition was seen by no reset, whatever the sum. Where only
// that is asked, the same state is an element of an add-wins set: an addition keeps it, a reset
// removes it.
//
// Merging takes of each slot the newest total and the newest reset; neither needs to know what the
// other side had seen. A slot that a reset has taken whole begins anew with its actor's next
// addition. `begun` tells its lives apart, so that who has forgotten the old life and who still
// holds it come to the same.
//
// Totals are exact decimal numbers (crdt/amount.h), so they neither overflow nor round.
//
// Source  Baquero, Almeida, Lerche, "The problem with embedded CRDT counters and a solution",
//         PaPoC 2016.
#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <utility>
#include <vector>

#include "crdt/amount.h"
#include "crdt/dot.h"

namespace capstan {

struct CounterSlot {
  Actor actor;
  Sequence begun, last;                      // the first and the newest update of this life
  Amount total = {};                         // of all of them
  Sequence seen;                             // the newest of them that a reset had seen; 0: none
  Amount taken = {};                         // the total there
  CounterKind kind = CounterKind::kInteger;  // the greatest among its updates

  bool live() const { return last > seen; }
  Amount value() const { return total - taken; }
  Dot dot() const { return {actor, last}; }
  friend bool operator==(const CounterSlot&, const CounterSlot&) = default;
};

class Counter {
 public:
  // `dot` is new, and of the actor that adds.
  void add(const Dot& dot, const Amount& by, CounterKind kind = CounterKind::kInteger) {
    CounterSlot& own = slot_of(dot.actor);
    if (!own.live()) own = {dot.actor, dot.sequence, dot.sequence, 0, {}, 0};
    own.last = dot.sequence;
    own.total = own.total + by;
    own.kind = std::max(own.kind, kind);
  }
  // Takes all there is. It leaves a mark in its own slot, by which others learn of it.
  void reset(const Dot& dot) {
    add(dot, 0);
    std::ranges::for_each(slots_, take_all);
  }

  // Takes what `part` is made of, and nothing else. The counter gains no dot, so the caller must
  // make the change known.
  void remove(Counter part) {
    std::ranges::for_each(part.slots_, take_all);
    merge(part);
  }
  // Leaves the mark of a reset, and takes nothing. Returns false and changes nothing if the actor's
  // slot is live: a new dot there is an addition, which wins over every concurrent reset.
  [[nodiscard]] bool leave_mark(const Dot& dot) {
    if (slot_of(dot.actor).live()) return false;
    add(dot, 0);
    take_all(slot_of(dot.actor));
    return true;
  }

  // Commutative, associative, idempotent. Whether anything was new.
  bool merge(const Counter& other) {
    bool news = false;
    for (const CounterSlot& theirs : other.slots_) {
      CounterSlot& mine = slot_of(theirs.actor);
      if (theirs.begun > mine.begun) {
        mine = theirs;
        news = true;
      } else if (theirs.begun == mine.begun) {
        if (theirs.last > mine.last) {
          mine.last = theirs.last;
          mine.total = theirs.total;
          mine.kind = theirs.kind;
          news = true;
        }
        if (theirs.seen > mine.seen) {
          mine.seen = theirs.seen;
          mine.taken = theirs.taken;
          news = true;
        }
      }
    }
    return news;
  }

  bool live() const { return std::ranges::any_of(slots_, &CounterSlot::live); }
  Amount value() const {
    if (slots_.size() == 1) return slots_[0].value();
    Amount sum;
    for (const CounterSlot& slot : slots_) sum = sum + slot.value();
    return sum;
  }
  // One float increment that no reset has seen makes the whole counter a float counter.
  CounterKind kind() const {
    CounterKind kind = CounterKind::kInteger;
    for (const CounterSlot& slot : slots_) kind = slot.live() ? std::max(kind, slot.kind) : kind;
    return kind;
  }
  // Whether all slots hold 64-bit integers, as cluster version 1 requires.
  bool is_narrow() const {
    return std::ranges::all_of(slots_, [](const CounterSlot& slot) {
      return slot.kind == CounterKind::kInteger && slot.total.narrow() && slot.taken.narrow();
    });
  }
  // An estimate of the encoded size.
  std::size_t bytes() const {
    constexpr std::size_t kSlotBytes = 24;
    std::size_t sum = 0;
    for (const CounterSlot& slot : slots_) {
      sum += kSlotBytes + slot.total.wide_bytes() + slot.taken.wide_bytes();
    }
    return sum;
  }

  bool empty() const { return slots_.empty(); }
  const std::vector<CounterSlot>& slots() const { return slots_; }  // by actor
  const CounterSlot* find(const Actor& actor) const {
    const auto at = std::ranges::lower_bound(slots_, actor, {}, &CounterSlot::actor);
    return at != slots_.end() && at->actor == actor ? &*at : nullptr;
  }
  // As decoded, by actor; or a part of another one.
  void take(const CounterSlot& slot) {
    if (slots_.empty() || slots_.back().actor < slot.actor) return slots_.push_back(slot);
    slot_of(slot.actor) = slot;
  }
  template <class Predicate>
  void drop(const Predicate& predicate) {
    std::erase_if(slots_, predicate);
  }
  friend bool operator==(const Counter&, const Counter&) = default;

 private:
  static void take_all(CounterSlot& slot) {
    slot.seen = slot.last;
    slot.taken = slot.total;
  }
  CounterSlot& slot_of(const Actor& actor) {
    const auto at = std::ranges::lower_bound(slots_, actor, {}, &CounterSlot::actor);
    if (at != slots_.end() && at->actor == actor) return *at;
    return *slots_.insert(at, CounterSlot{actor, {}, {}, 0, {}, 0});
  }

  std::vector<CounterSlot> slots_;
};

}  // namespace capstan
