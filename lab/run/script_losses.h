// Counts the lost writes of a script.
//
// A key that only SET and MSET write follows the rule no-lost-update (workload_invariants.h). An
// operation that reads the key first is a read-modify-write. For all other keys, the conflict logs
// give a lower bound.
#pragma once

#include "lab/run/workload_record.h"

namespace capstan::lab {

Violations count_script_losses(const WorkloadRun& run);

}  // namespace capstan::lab
