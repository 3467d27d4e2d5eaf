// t-visibility (Bailis et al., "Probabilistically Bounded Staleness"): the probability that a read
// which starts t after a write was acknowledged does not reflect that write.
#pragma once

#include <cstdint>
#include <vector>

#include "core/time.h"

namespace capstan::lab {

// Pairs of a write and a later read of the same key at another node, with t in [from, to).
struct VisibilityBucket {
  Micros from = 0, to = 0;
  std::uint64_t reads = 0, stale = 0;
  double probability() const { return static_cast<double>(stale) / static_cast<double>(reads); }
};

struct Visibility {
  std::vector<VisibilityBucket> buckets = {};  // in time order; empty buckets are omitted
  Micros stale_until = -1;                     // the largest t of a stale pair; -1: none
};

}  // namespace capstan::lab
