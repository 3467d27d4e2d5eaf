// Counts invariant violations from the clients' record and the final state. Only certain violations
// count: an operation with an unknown outcome is read in the store's favour.
#pragma once

#include <cstdint>
#include <string>

#include "lab/run/workload_run.h"

namespace capstan::lab {

struct Violations {
  std::uint64_t operations = 0;
  std::uint64_t keys = 0;
  std::string example = {};  // describes the key with the most violations
};

// kNonNegative   Decrements whose acknowledgement took the sum of the acknowledged decrements above
//                the initial value plus all increments that had started.
// kNoLostUpdate  Acknowledged writes that are missing from the final state, although no later write
//                knowingly replaced them.
Violations count_violations(InvariantRule rule, const Workload& workload, std::uint32_t dataset,
                            const WorkloadRun& run);

}  // namespace capstan::lab
