#include "lab/report/workload_figures.h"

#include <algorithm>

#include "lab/report/scorecard.h"
#include "lab/run/nodes.h"

namespace capstan::lab {
namespace {

using PhaseFilter = std::function<bool(Micros start, Micros end)>;

ReadWriteLatency executed_latency(const WorkloadRun& run, const PhaseFilter& within,
                                  std::optional<std::uint32_t> node) {
  std::vector<Micros> writes, reads;
  for (const ExecutedOperation& op : run.operations) {
    if (op.completion != Completion::kAcknowledged || (node && op.node != *node) ||
        !within(op.start, op.end))
      continue;
    (is_read(op.planned.action) ? reads : writes).push_back(op.end - op.start);
  }
  return {.writes = Latency(std::move(writes)), .reads = Latency(std::move(reads))};
}

WorkloadPhase workload_phase(const PlanOptions& plan, const WorkloadRun& run,
                             const std::vector<bool>& stale, const PhaseFilter& within) {
  WorkloadPhase phase{.latency = executed_latency(run, within, std::nullopt)};
  for (std::uint32_t node = 0; node < plan.nodes; ++node)
    phase.nodes.push_back(executed_latency(run, within, node));
  phase.visibility = measure_visibility(
      run.history, stale, [&](const Operation& op) { return within(op.start, op.end); });
  // Older writes are the initial data.
  std::erase_if(phase.visibility.buckets,
                [&](const VisibilityBucket& bucket) { return bucket.from > plan.load_end; });
  return phase;
}

StaleReads stale_register_reads(const Workload& workload, const History& history,
                                const std::vector<bool>& stale) {
  return count_marked_reads(history, stale, [&](const Operation& op) {
    return std::ranges::any_of(workload.data, [&](const Dataset& data) {
      return data.type == ValueType::kRegister && op.key.starts_with(data.name + '/');
    });
  });
}

void check_guarantees(const Workload& workload, const WorkloadRun& run, WorkloadFigures& figures) {
  const auto report = [&](Verdict verdict, const std::string& problem) {
    figures.verdict = combine_verdicts(figures.verdict, verdict);
    figures.problems.push_back(deployment_label(run.deployment) + ": " + problem);
  };
  for (std::uint32_t dataset = 0; dataset < workload.data.size(); ++dataset) {
    const Dataset& data = workload.data[dataset];
    const bool guaranteed =
        (run.deployment == Deployment::kCp && data.weight(WorkloadAction::kReadModifyWrite) == 0) ||
        (run.deployment == Deployment::kApCrdt && data.type != ValueType::kRegister);
    for (const InvariantRule rule : {InvariantRule::kNonNegative, InvariantRule::kNoLostUpdate}) {
      if (rule == InvariantRule::kNonNegative && data.type != ValueType::kBounded) continue;
      const Violations found = count_violations(rule, workload, dataset, run);
      if (rule == InvariantRule::kNoLostUpdate) figures.lost_updates += found.operations;
      if (data.invariant && data.invariant->rule == rule)
        figures.invariants.push_back({*data.invariant, data.name, found});
      if (guaranteed && found.operations > 0) report(Verdict::kNo, found.example);
    }
  }
  if (run.deployment != Deployment::kCp) return;
  const LinearizableResult checked = check_linearizable(run.history);
  if (checked.verdict != Verdict::kYes) {
    report(checked.verdict, "linearizable: " + std::string(to_text(checked.verdict)) + '\n' +
                                checked.counterexample);
  }
}

std::vector<std::string> overload_warnings(const PlanOptions& plan, const WorkloadRun& run,
                                           const ReadWriteLatency& healthy) {
  constexpr Micros kTolerance = 50 * kMillisecond;
  constexpr Micros kRoundTrips = 5;  // more than a read and a write take at a CP follower
  std::vector<std::string> warnings;
  if (plan.net == Network::kVirtual) return warnings;
  const auto warn = [&](const std::string& finding, Micros time) {
    warnings.push_back(deployment_label(run.deployment) + ": " + finding + duration_text(time) +
                       ". Lower --rate or use --net=virtual.");
  };
  if (const Micros delay = Latency(run.send_delays).p99(); delay > kTolerance)
    warn("the load generator could not keep up; its p99 delay was ", delay);
  const Micros median = std::max(healthy.writes.p50(), healthy.reads.p50());
  if (median > kTolerance + kRoundTrips * plan.links.longest())
    warn("the cluster could not keep up; its healthy p50 latency was ", median);
  return warnings;
}

}  // namespace

std::string deployment_label(Deployment deployment) {
  return std::array{"CP", "AP LWW", "AP CRDT"}[static_cast<std::size_t>(deployment)];
}

std::string deployment_key(Deployment deployment) {
  return std::array{"cp", "ap_lww", "ap_crdt"}[static_cast<std::size_t>(deployment)];
}

bool WorkloadFigures::shows_fault() const {
  for (const CompletionCounts* counts : {&writes, &reads}) {
    if (counts->of(Completion::kRefused) + counts->of(Completion::kUnknown) > 0) return true;
  }
  const auto slowest = [](const WorkloadPhase& phase) {
    return std::max(phase.latency.writes.max(), phase.latency.reads.max());
  };
  return slowest(faulted) > slowest(healthy) + Nodes::kSlowDisk / 2;
}

WorkloadFigures workload_figures(const Workload& workload, const PlanOptions& plan,
                                 const WorkloadRun& run) {
  WorkloadFigures figures{.deployment = run.deployment, .faults = run.faults};
  for (const ExecutedOperation& op : run.operations) {
    CompletionCounts& counts = is_read(op.planned.action) ? figures.reads : figures.writes;
    ++counts.attempted;
    ++counts.by_completion[static_cast<std::size_t>(op.completion)];
    const bool acknowledged = op.completion == Completion::kAcknowledged;
    if (acknowledged && op.outcome == Outcome::kOkLocal) ++counts.ok_local;
    if ((acknowledged || op.completion == Completion::kDeclined) && op.end < plan.load_end) {
      ++figures
            .served[static_cast<std::size_t>(op.end * std::ssize(figures.served) / plan.load_end)];
    }
  }
  const std::vector<bool> stale = find_stale_reads(run.history);
  figures.stale = stale_register_reads(workload, run.history, stale);
  figures.healthy = workload_phase(plan, run, stale, [&](Micros, Micros end) {
    return workload.faults.empty() || end < workload.faults.front().at;
  });
  figures.faulted = workload_phase(plan, run, stale, [&](Micros start, Micros) {
    return std::ranges::any_of(run.faults,
                               [&](const auto& fault) { return fault.contains(start); });
  });
  check_guarantees(workload, run, figures);
  figures.warnings = overload_warnings(plan, run, figures.healthy.latency);
  return figures;
}

}  // namespace capstan::lab
