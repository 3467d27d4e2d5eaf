// Runs a workload at one level. Its operations start at their planned times (an open loop).
#pragma once

#include <expected>

#include "lab/run/deployed_cluster.h"
#include "lab/run/workload_record.h"

namespace capstan::lab {

// Refuses a workload whose recording or data would not fit in memory.
Status check_workload_size(const Workload& workload, const PlanOptions& plan);

// `workload` provides the data, the rate and the faults. `plan` provides the seed, the cluster, its
// links and the duration. `deployed` applies to Network::kDeployed.
std::expected<WorkloadRun, RunFailure> run_workload(const Workload& workload,
                                                    const PlanOptions& plan, Deployment deployment,
                                                    const DeployedOptions& deployed = {});

}  // namespace capstan::lab
