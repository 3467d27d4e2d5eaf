// Runs a workload on one or two clusters. Its operations start at their planned times (an open
// loop), and nothing is checked here.
#pragma once

#include <expected>
#include <functional>
#include <string>
#include <vector>

#include "lab/run/deployed_cluster.h"
#include "lab/run/run_record.h"

namespace capstan::lab {

// Refuses a workload whose recording or data would not fit in memory.
Status check_workload_size(const Workload& workload, const PlanOptions& plan);

// The callbacks are optional.
struct RunOptions {
  DeployedOptions deployed = {};  // for Network::kDeployed
  std::function<void(const Event&)> on_event = {};
  // For local processes: the URL of the dashboard.
  std::function<void(const std::string& url)> on_start = {};
  // Called every millisecond from the start of the load.
  std::function<void(const std::vector<Nodes*>&)> on_tick = {};
  // Reads every key at every node after the run, if the history has only registers.
  bool reads_final_state = false;
};

// Runs the deployments at the same time, and returns a record for each. If there are two, the first
// is CP, and `plan` says whether the second is an AP cluster, an AP keyspace or etcd. `workload`
// provides the data, the rate and the faults. `plan` provides the seed, the cluster, its links and
// the duration.
//
// SIGINT and SIGTERM end the run early. Its processes and directories are gone when it returns.
std::expected<std::vector<WorkloadRun>, RunFailure> run_workload(
    const Workload& workload, const PlanOptions& plan, const std::vector<Deployment>& deployments,
    const RunOptions& options);

}  // namespace capstan::lab
