#include "lab/commands/comparison.h"

#include <algorithm>
#include <utility>

#include "core/util/version.h"
#include "lab/report/replay.h"
#include "lab/run/workload_synthetic.h"

namespace capstan::lab {

ComparisonResult run_comparison(const ComparisonOptions& options) {
  const PlanOptions& plan = options.plan;
  RunRecord record{.plan = plan, .version = std::string(node::kVersion)};
  PictureLog dashboard;
  RunOptions run = options.run;
  if (options.pictures) run.on_tick = std::bind_front(&PictureLog::advance, &dashboard);
  run.on_event = [&](const Event& event) {
    if (options.run.on_event) options.run.on_event(event);
    record.events.push_back(event);
  };
  const Deployment cp{}, other = plan.against_etcd ? cp : Deployment{ComparedLevel::kApLocal};
  auto runs = run_workload(synthetic_workload(plan), plan, {cp, other}, run);
  if (!runs) return std::unexpected(runs.error());
  record.cp = std::move(runs->front());
  record.ap = std::move(runs->back());
  record.pictures = dashboard.pictures();
  // The fault counts for both clusters from the moment the last node of either confirmed it.
  for (std::size_t i = 0; i < record.cp.faults.size(); ++i) {
    FaultWindow &one = record.cp.faults[i], &two = record.ap.faults[i];
    const Micros confirmed = std::max(one.from, two.from);
    for (FaultWindow* window : {&one, &two}) window->from = std::min(confirmed, window->to);
  }
  return record;
}

}  // namespace capstan::lab
