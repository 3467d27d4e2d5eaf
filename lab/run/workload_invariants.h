// Counts invariant violations from the clients' record and the final state. Only certain violations
// count: an operation with an unknown outcome is read in the store's favour.
#pragma once

#include <cstdint>
#include <string>

#include "lab/run/workload_record.h"

namespace capstan::lab {

// kNonNegative   Decrements whose acknowledgement took the sum of the acknowledged decrements above
//                the initial value plus all increments that had started.
// kNoLostUpdate  Acknowledged writes that are missing from the final state, although no later write
//                knowingly replaced them.
// The example is the key with the most violations. Its causes are one violating write and the
// nearest other write at each node.
Violations count_violations(InvariantRule rule, const Workload& workload, std::uint32_t dataset,
                            const WorkloadRun& run);

}  // namespace capstan::lab
