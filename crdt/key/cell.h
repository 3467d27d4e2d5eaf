// One element of an AP key, or the key's own string or counter.
//
// A cell has a last-writer-wins register and a counter with one slot per actor. A string or a hash
// field is a register, a set member is a counter that adds 0, and a score can be both. A cell does
// not know whether it has expired. A read takes the visible writes from the head (crdt/key/head.h).
//
// A slot stores running totals, and no single increments. It counts from the first visible span
// that may contain one of its increments, up to its last increment:
//
//     a adds 3 ──► b sees it and deletes the key ──┐
//     a adds 2, unaware of the delete ─────────────┴──► the totals are 3 and 5, so all read 2
//
// Invariants:
//   C1  A hidden register keeps its tag, which still wins over earlier concurrent writes.
//   C2  A slot has its exact total at each edge of the head, and at `removed`.
//   C3  An actor restarts its slot only after a delete of all its increments. After an expiry it
//       continues the slot, because a renewal can restore them.
//
// Source  Baquero, Almeida & Lerche, "The problem with embedded CRDT counters and a solution",
//         PaPoC 2016.
#pragma once

#include <algorithm>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "crdt/amount.h"
#include "crdt/kernel_lww.h"
#include "crdt/key/dot_spans.h"
#include "crdt/version_vector.h"

namespace capstan {

struct KeyRegister {
  LwwTag tag = {};  // has no dot if the cell has no register
  Dot origin = {};  // of a string: the write that created it. An edit keeps the origin.
  bool deletes = false;
  std::optional<std::string> value = {};  // nullopt in a tombstone, and once it has been freed

  bool is_value() const { return tag.dot && !deletes; }
  bool is_shown(const DotSpans& visible) const { return is_value() && visible.contains(tag.dot); }
  friend bool operator==(const KeyRegister&, const KeyRegister&) = default;
};

struct KeySlot {
  struct Total {
    Sequence at;
    Amount sum;
    friend bool operator==(const Total&, const Total&) = default;
  };

  Actor actor;
  Sequence begun = {}, last = {};  // its first and last increment
  Sequence removed = {};           // the last one that a removal of the element has seen
  std::vector<Total> totals = {};  // ascending; an increment of 0 adds none
  CounterKind kind = CounterKind::kInteger;
  Sequence kind_at = {};  // the last increment that was no integer

  Dot dot() const { return {actor, last}; }
  bool is_removed() const { return removed == last; }
  // The span of the increments that no removal has seen.
  DotSpan increments() const { return {actor, std::max(removed, {begun.value - 1}), last}; }
  Amount total_at(Sequence position) const;
  // The position after which its increments are visible. It is `last` if none is.
  Sequence floor(const DotSpans& visible) const;
  friend bool operator==(const KeySlot&, const KeySlot&) = default;
};

// What a client reads. datatypes/counter_text.h adds the sum to the value.
struct CellContents {
  std::optional<std::string> value = {};
  std::optional<Amount> sum = {};
  CounterKind kind = CounterKind::kInteger;

  bool exists() const { return value || sum; }
  friend bool operator==(const CellContents&, const CellContents&) = default;
};

struct KeyCell {
  KeyRegister reg;
  std::vector<KeySlot> slots;  // by actor

  bool empty() const { return !reg.tag.dot && slots.empty(); }
  bool exists(const DotSpans& visible) const {
    return reg.is_shown(visible) || (!slots.empty() && has_increments(visible));
  }
  bool has_increments(const DotSpans& visible) const;
  CellContents read(const DotSpans& visible) const;
  CellContents read_counter(const DotSpans& visible) const;  // without the value
  const KeySlot* find(const Actor& actor) const;
  // Whether `vector` covers every write that has changed the cell.
  bool is_covered_by(const VersionVector& vector) const;

  // `cleared` is the head's position for the actor. Returns whether the slot had a total.
  bool add(const Dot& dot, const Amount& by, CounterKind kind, Sequence cleared);
  // Removes all increments, also the expired ones.
  void reset(const Dot& dot);

  // Commutative, associative and idempotent. The vectors are those of the two replicas.
  KeyCell joined(const KeyCell& other, const VersionVector& we_saw,
                 const VersionVector& they_saw) const;
  void join(const KeyCell& other, const VersionVector& we_saw, const VersionVector& they_saw) {
    *this = joined(other, we_saw, they_saw);
  }
  // Drops the totals that C2 does not need.
  void compact(std::span<const Dot> edges);
  // Drops the tombstones that `stable` covers, and the writes that `deleted` covers.
  void collect(const VersionVector& stable, const VersionVector& deleted);

  friend bool operator==(const KeyCell&, const KeyCell&) = default;
};

}  // namespace capstan
