// Restores salvaged increments at most once (ap/replica/rebuild.h).
//
// A restored increment has a new dot, so no version vector shows that the original is accounted
// for. An old copy of a data directory could restore it again, or deliver the original. Each
// restore therefore writes a replicated receipt in the same batch. A receipt is a counter slot
// whose live part is the amount that later actors have added in its place.
//
// Invariants:
// - Only the node of a slot writes its receipt, and only after a sync with every member.
// - After withdraw_duplicates() has finished, no receipt overlaps the original slot.
// - Receipts are never collected, because an old copy can return at any time.
#pragma once

#include <functional>
#include <optional>
#include <string>

#include "ap/replica/local_writer.h"

namespace capstan::ap {

class RestoredIncrements {
 public:
  RestoredIncrements(const CausalState& causal, CellStore& cells, LocalWriter& writer)
      : causal_(causal), cells_(cells), writer_(writer) {}

  // Whether all of the slot has been restored before.
  bool covers(const CounterSlot& slot) const;
  // Adds the live part of `missing`, except for what has been restored before.
  void restore(const std::string& key, CounterSlot missing);

  using HasExpired = std::function<bool(const std::string& key, const Cell& cell)>;
  // Takes back restored amounts whose originals have arrived. It visits a bounded number of
  // receipts, and none unless writes of this node's earlier actors have arrived.
  void withdraw_duplicates(const HasExpired& has_expired);

 private:
  std::optional<CounterSlot> load_receipt(const CounterSlot& slot) const;
  void store_receipt(const std::string& key, const CounterSlot& receipt);
  bool withdraw(const std::string& key, const Cell& cell, CounterSlot& receipt);

  const CausalState& causal_;
  CellStore& cells_;
  LocalWriter& writer_;
  std::uint64_t earlier_writes_ = 0;  // when the current pass began
  std::string next_;                  // empty between passes
};

}  // namespace capstan::ap
