// The replicated state of one AP key, and its merge.
//
// A cell has three parts that merge independently: a last-writer-wins register
// (crdt/kernel_lww.h), a counter (crdt/counter.h) and siblings (crdt/siblings.h). Every AP data
// type is a set of cells. A string is one register. A hash or a sorted set has one cell per
// element. An add-wins set element is a counter that is live or reset.
//
// The causal context is not stored per cell. Each side supplies it as a predicate on dots, which
// its version vector answers for all keys.
//
// Source  Almeida, Shoker & Baquero, "Delta State Replicated Data Types", arXiv:1603.01529, 2016:
//         dot stores with a shared causal context.
#pragma once

#include <algorithm>
#include <concepts>
#include <cstdint>
#include <string>
#include <utility>

#include "crdt/counter.h"
#include "crdt/kernel_lww.h"
#include "crdt/siblings.h"

namespace capstan {

struct ReplicatedCell {
  LwwTag tag;            // of the register; a cell without a register has no dot
  bool deletes = false;  // the register is a tombstone
  std::string value;
  Counter counter;
  Siblings siblings;
  // Both follow from the siblings, if those are tentative expiries (ap/replica/expiry_mark.h).
  bool marked = false;
  Counter hidden;  // resets that a renewal can still undo

  bool has_register() const { return bool(tag.dot); }
  bool live() const {
    if (has_register() && !deletes) return true;
    return marked ? visible_counter().live() : counter.live() || siblings.live();
  }
  Counter visible_counter() const {
    Counter visible = counter;
    visible.merge(hidden);
    return visible;
  }
  bool empty() const { return !has_register() && counter.empty() && siblings.empty(); }
  // True if any part is a tombstone or a mark.
  bool has_gone() const {
    return deletes || marked || !std::ranges::all_of(counter.slots(), &CounterSlot::live) ||
           std::ranges::any_of(siblings.all(), [](const Sibling& one) { return !one.value; });
  }
  // Visits the writes that the cell consists of.
  template <class Visit>
  void each_dot(const Visit& visit) const {
    if (has_register()) visit(tag.dot);
    for (const CounterSlot& slot : counter.slots()) {
      if (slot.dot() != tag.dot) visit(slot.dot());
    }
    for (const Sibling& one : siblings.all()) visit(one.dot);
  }
};

template <class T>
concept CausalContext = std::predicate<const T&, const Dot&>;

// What a merge did with the two registers.
enum class RegisterMerge : std::uint8_t {
  kUnchanged,     // the incoming cell has no register, or the same one
  kCreated,       // the local cell had no register
  kSuperseded,    // the incoming side had seen the local write and replaced it
  kLocalLost,     // the writes were concurrent, and the incoming one is later
  kIncomingLost,  // the local write is later
};

struct CellMerge {
  RegisterMerge outcome = RegisterMerge::kUnchanged;
  Counter counter;
  Siblings siblings;  // a local sibling that is missing here was superseded
  bool changed = false;

  bool takes_register() const {
    return outcome != RegisterMerge::kUnchanged && outcome != RegisterMerge::kIncomingLost;
  }
  // Builds the merged cell. It is a separate step, so that the caller can log a lost write first.
  template <std::derived_from<ReplicatedCell> Cell>
  Cell result(const Cell& local, Cell incoming) && {
    if (!takes_register()) incoming = local;
    incoming.counter = std::move(counter);
    incoming.siblings = std::move(siblings);
    return incoming;
  }
};

struct MergeOptions {
  // False for a delta, which carries siblings only if it writes one.
  bool whole_state = true;
  // A node may lower the timestamp of its own write after a clock correction. Only its own disk
  // can still hold the higher timestamp, so there causality outranks the timestamp.
  NodeId local_node = {};
};

// Removes the counter slots of `incoming` that the local side has seen and garbage-collected. Call
// it before merge_cell(), or a stale replica would restore them.
void drop_collected_slots(const ReplicatedCell& local, ReplicatedCell& incoming,
                          const CausalContext auto& local_saw) {
  incoming.counter.drop([&](const CounterSlot& slot) {
    return local_saw(slot.dot()) && local.counter.find(slot.actor) == nullptr;
  });
}

RegisterMerge merge_register(const ReplicatedCell& local, const ReplicatedCell& incoming,
                             const CausalContext auto& incoming_saw, NodeId local_node) {
  if (!incoming.has_register() || local.tag.dot == incoming.tag.dot) {
    return RegisterMerge::kUnchanged;
  }
  if (!local.has_register()) return RegisterMerge::kCreated;
  const bool saw = incoming_saw(local.tag.dot);
  if (incoming.tag < local.tag && !(saw && local.tag.dot.actor.node == local_node)) {
    return RegisterMerge::kIncomingLost;
  }
  return saw ? RegisterMerge::kSuperseded : RegisterMerge::kLocalLost;
}

// Merges two states of one key. An absent key is an empty cell. The caller must leave out an
// incoming register that the local side has already seen. The merge is commutative, associative
// and idempotent.
CellMerge merge_cell(const ReplicatedCell& local, const ReplicatedCell& incoming,
                     const CausalContext auto& local_saw, const CausalContext auto& incoming_saw,
                     const MergeOptions& options) {
  CellMerge merge{merge_register(local, incoming, incoming_saw, options.local_node), local.counter,
                  local.siblings};
  merge.changed = merge.counter.merge(incoming.counter) || merge.takes_register();
  if (options.whole_state || !incoming.siblings.empty()) {
    merge.changed |= merge.siblings.merge(incoming.siblings, incoming_saw, local_saw);
  }
  return merge;
}

}  // namespace capstan
