// Runs a workload on a new cluster, in virtual time or on real processes: loads the data, sends the
// operations at their planned times (an open loop), injects the faults and reads the final state.
#pragma once

#include <expected>
#include <map>
#include <string>
#include <vector>

#include "lab/run/run_record.h"
#include "lab/run/workload_client.h"

namespace capstan::lab {

// Times count from the start of the load.
struct WorkloadRun {
  Deployment deployment = Deployment::kCp;
  std::vector<ExecutedOperation> operations = {};  // ordered by start
  History history = {};                            // see WorkloadClient::take_history()
  std::vector<FaultWindow> faults = {};
  std::vector<Micros> send_delays = {};
  std::map<std::string, KeyContent> final_state = {};  // of the keys that the load wrote
};

// CP and AP with LWW, and also AP with CRDTs if the workload has other types than registers.
std::vector<Deployment> deployments_of(const Workload& workload);

// Refuses a workload whose recording or data would not fit in memory.
Status check_workload_size(const Workload& workload, const PlanOptions& plan);

// `workload` provides the data, the rate and the faults. `plan` provides the seed, the cluster, its
// links and the duration. Fails if the replicas do not converge after the load.
std::expected<WorkloadRun, RunFailure> run_workload(const Workload& workload,
                                                    const PlanOptions& plan, Deployment deployment);

}  // namespace capstan::lab
