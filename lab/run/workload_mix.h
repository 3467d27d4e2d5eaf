// Runs the operation mix of a TOML workload or a YCSB preset.
#pragma once

#include <memory>

#include "lab/run/app_client.h"

namespace capstan::lab {

// The arguments outlive the result.
std::unique_ptr<DeclaredApplication> mix_application(const Workload& workload,
                                                     const PlanOptions& plan, AppClient& client,
                                                     WorkloadRun& run);

}  // namespace capstan::lab
