// Shows the deployments of one workload side by side, as terminal text, JSON and HTML.
#pragma once

#include <string>
#include <vector>

#include "lab/report/report_page.h"
#include "lab/report/workload_figures.h"
#include "lab/report/workload_search.h"

namespace capstan::lab {

// The load, the links and each fault, one per line.
std::vector<std::string> workload_setup(const Workload& workload, const PlanOptions& plan);
std::string workload_text(const WorkloadReport& report);
std::string workload_summary(const WorkloadReport& report);  // see answer_summary()
std::string workload_json(const WorkloadReport& report);
std::string workload_html(const WorkloadReport& report);

// One trial at one level.
struct ReplayedTrial {
  Deployment deployment = {};
  TrialRecord result = {};
  std::vector<StoryStep> story = {};
};
std::string replayed_trials_json(const std::vector<ReplayedTrial>& trials);

// One JSON object per operation, then one per key of the final state.
std::string operations_jsonl(const WorkloadRun& run);

// "round-trip time 80ms, election timeout 250ms"
std::string links_text(const LinkLatency& links);

}  // namespace capstan::lab
