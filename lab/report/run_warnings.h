// Detects conditions under which the timings of a run describe the test rather than the cluster.
#pragma once

#include <string>
#include <vector>

#include "lab/run/run_record.h"

namespace capstan::lab {

// One message per condition: a late load generator, an overloaded cluster, or a fault that hit the
// leader in only one of two Raft clusters.
std::vector<std::string> run_warnings(const RunRecord& record);
// Only those about an overloaded load generator or cluster. `runs` ran at the same time.
std::vector<std::string> overload_warnings(const PlanOptions& plan,
                                           const std::vector<const WorkloadRun*>& runs);
// A message if a workload in real time had many unavailable operations that no fault explains.
// Otherwise it is empty.
std::string outage_warning(const PlanOptions& plan, const WorkloadRun& run);

}  // namespace capstan::lab
