// t-visibility (Bailis et al., "Probabilistically Bounded Staleness"): the probability that a read
// which starts t after a write was acknowledged is stale.
#pragma once

#include <cstdint>
#include <functional>
#include <vector>

#include "core/util/time.h"
#include "lab/check/history.h"

namespace capstan::lab {

// The reads with t in [from, to). Bounds have one significant digit.
struct VisibilityBucket {
  Micros from = 0, to = 0;
  std::uint64_t reads = 0, stale = 0;
  double probability() const { return static_cast<double>(stale) / static_cast<double>(reads); }
};

struct Visibility {
  std::vector<VisibilityBucket> buckets = {};  // in time order; empty buckets are omitted
  Micros stale_until = -1;                     // the largest t of a stale read; -1: none
};

// Measures t from the latest acknowledged write to the read's key. Counts the answered, `included`
// reads for which that write went to another node. `stale` has one entry per operation.
Visibility measure_visibility(const History& history, const std::vector<bool>& stale,
                              const std::function<bool(const Operation&)>& included);

}  // namespace capstan::lab
