// Restores salvaged increments at most once (ap/replica/rebuild.h).
//
// A restored increment has a new dot, so no version vector shows that the original is accounted
// for. An old copy of a data directory could restore it again, or deliver the original. Each
// restore therefore writes a replicated receipt in the same batch. The receipt names the original
// increments and the adjustments that later actors have written for them.
//
// One rule restores and corrects: the originals and the adjustments in the counter must add up to
// the increments that no reset has seen in either form. A concurrent reset can break that sum, so a
// receipt is checked until its adjustments are causally stable.
//
// Invariants:
// - Only the node of a slot writes its receipt, and only after a sync with every member.
// - Receipts are never collected, because an old copy can return at any time.
#pragma once

#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "ap/replica/local_writer.h"
#include "ap/replica/stability.h"

namespace capstan::ap {

// The live part of each slot is the range of increments that it names.
struct IncrementReceipt {
  struct Adjustment {
    CounterSlot write;
    CounterSlot originals;  // a reset that has seen `write` has seen these
  };
  std::string key;
  CounterSlot originals;
  CounterSlot surviving;  // the originals that no reset has seen
  std::vector<Adjustment> adjustments;
};

class RestoredIncrements {
 public:
  RestoredIncrements(const CausalState& causal, const Stability& stability, CellStore& cells,
                     LocalWriter& writer)
      : causal_(causal), stability_(stability), cells_(cells), writer_(writer) {}

  // Whether all of the slot has been restored before.
  bool covers(const CounterSlot& slot) const;
  // Adds the live part of `missing`, except for what has been restored before.
  void restore(const std::string& key, const CounterSlot& missing);

  using HasExpired = std::function<bool(const std::string& key, const Cell& cell)>;
  // Checks a bounded number of receipts. It checks none unless writes of this node's earlier actors
  // have arrived, or the last pass left an adjustment unstable.
  void correct(const HasExpired& has_expired);

 private:
  Counter load_counter(const std::string& key) const;
  std::optional<IncrementReceipt> load_receipt(const CounterSlot& slot) const;
  void store_receipt(const IncrementReceipt& receipt);
  void observe_resets(IncrementReceipt& receipt) const;
  // Each of these returns whether it has written.
  bool reconcile(IncrementReceipt& receipt);
  bool complete_resets(IncrementReceipt& receipt);
  bool adjust(IncrementReceipt& receipt);

  const CausalState& causal_;
  const Stability& stability_;
  CellStore& cells_;
  LocalWriter& writer_;
  std::uint64_t earlier_writes_ = 0;  // when the current pass began
  std::string next_;                  // empty between passes
  bool has_unstable_ = false;
};

}  // namespace capstan::ap
