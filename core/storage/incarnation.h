// Chooses the incarnation of an AP replica's next start.
//
// A node cannot tell whether its directory is a copy, so a counter would repeat the incarnations,
// and thus the write IDs, of the starts that followed the copy. Each start therefore advances by a
// random step. Incarnations still grow, because peers use their order to reject late messages.
//
// A step covers up to 1/4096 of the remaining range. That is 2^20 at first, and halves every 5,700
// starts. After about 45,000 starts, the last 2^24 incarnations are used in steps of one.
#pragma once

#include <cstdint>
#include <limits>

#include "core/util/check.h"
#include "core/util/types.h"

namespace capstan {

inline Incarnation incarnation_step_max(Incarnation last) {
  constexpr Incarnation kReserve = 1U << 24;
  const Incarnation left = std::numeric_limits<Incarnation>::max() - last;
  CAPSTAN_ASSERT(left > 0);
  return left > kReserve ? left / 4096 : 1;
}

// `last` is 0 for a new directory, whose node ID is new too.
inline Incarnation next_ap_incarnation(Incarnation last, std::uint64_t random) {
  if (last == 0) return 1;
  return last + 1 + static_cast<Incarnation>(random % incarnation_step_max(last));
}

// For a replica that finds an incarnation of its node above the one in its identity file. The step
// is half as large, so that the identity file catches up in later starts.
inline Incarnation incarnation_above(Incarnation highest, std::uint64_t random) {
  return highest + 1 + static_cast<Incarnation>(random % incarnation_step_max(highest) / 2);
}

}  // namespace capstan
