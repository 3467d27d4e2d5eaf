#include "lab/report/workload_figures.h"

#include <algorithm>

#include "lab/check/positions.h"
#include "lab/report/formatted.h"
#include "lab/report/run_warnings.h"
#include "lab/run/nodes.h"
#include "lab/run/script_losses.h"
#include "lab/run/workload_invariants.h"

namespace capstan::lab {
namespace {

constexpr std::int64_t kServedSteps = 40;

void add_to(StaleReads& total, const StaleReads& more) {
  total.reads += more.reads;
  total.stale += more.stale;
}

void add_to(ReadWriteLatency& total, const ReadWriteLatency& more) {
  total.writes.add(more.writes);
  total.reads.add(more.reads);
}

void add_to(Violations& total, const Violations& more) {
  if (total.operations == 0) total = {0, 0, more.example, more.causes};
  total.operations += more.operations;
  total.keys += more.keys;
}

// Latency is that of whole operations, and visibility that of single requests.
void add_to(PhaseFigures& total, const PhaseFigures& operations, const Visibility& visibility) {
  add_to(total.latency, operations.latency);
  total.nodes.resize(operations.nodes.size());
  for (std::size_t i = 0; i < total.nodes.size(); ++i) add_to(total.nodes[i], operations.nodes[i]);
  total.visibility.stale_until = std::max(total.visibility.stale_until, visibility.stale_until);
  std::vector<VisibilityBucket>& buckets = total.visibility.buckets;
  for (const VisibilityBucket& bucket : visibility.buckets) {
    if (bucket.from > kLoadDurationMax) continue;  // the initial data
    auto at = std::ranges::lower_bound(buckets, bucket.from, {}, &VisibilityBucket::from);
    if (at == buckets.end() || at->from != bucket.from)
      at = buckets.insert(at, VisibilityBucket{bucket.from, bucket.to});
    at->reads += bucket.reads;
    at->stale += bucket.stale;
  }
}

StaleReads stale_register_reads(const Workload& workload, const History& history,
                                const std::vector<bool>& stale) {
  return count_marked_reads(history, stale, [&](const Operation& op) {
    return std::ranges::any_of(workload.data, [&](const Dataset& data) {
      return data.type == ValueType::kRegister && op.key.starts_with(data.name + '/');
    });
  });
}

void count_operations(const WorkloadRun& run, WorkloadFigures& figures) {
  RunSummary& summary = figures.runs.back();
  std::vector<Micros> healthy, all;
  for (const ExecutedOperation& op : run.operations) {
    CompletionCounts& counts = op.is_write() ? figures.writes : figures.reads;
    counts.add(op.outcome);
    ++counts.by_completion[std::to_underlying(op.completion)];
    if (op.completion == Completion::kAcknowledged && op.outcome == Outcome::kOkLocal)
      ++counts.ok_local;
    figures.retries += op.retries;
    summary.retries += op.retries;
    summary.unserved += op.served() ? 0 : 1;
    if (!op.served()) continue;
    figures.served_elsewhere += op.served_by != op.node ? 1 : 0;
    all.push_back(op.latency());
    const std::vector<KeyAccess> accesses = key_accesses(op, run.history);
    figures.prefixes.add(accesses, op.sends_eval);
    figures.measured[op.name] |= std::ranges::any_of(
        accesses, [](const KeyAccess& one) { return one.writes() && !one.failed; });
    if (is_healthy(op, run.faults)) healthy.push_back(all.back());
    figures.served.add(op.end);
  }
  summary.latency_ms = in_millis(Latency(healthy.empty() ? all : healthy).mean());
}

void measure_phases(const Workload& workload, const PlanOptions& plan, const WorkloadRun& run,
                    WorkloadFigures& figures) {
  History acknowledged;
  for (const ExecutedOperation& op : run.operations) {
    if (op.completion == Completion::kAcknowledged)
      acknowledged.emplace_back(op).start = op.end - op.latency();
  }
  const HistoryFigures operations =
      history_figures(acknowledged, std::vector<bool>(acknowledged.size()), run.faults, plan.nodes);
  const std::vector<const Operation*> missed = find_missed_writes(run.history);
  const HistoryFigures requests =
      history_figures(run.history, {missed.begin(), missed.end()}, run.faults, plan.nodes);
  add_to(figures.healthy, operations.healthy, requests.healthy.visibility);
  add_to(figures.faulted, operations.faulted, requests.faulted.visibility);
  add_to(figures.stale, requests.stale_overall);
  figures.runs.back().stale_reads = static_cast<double>(requests.stale_overall.stale);
  const History registers = register_operations(run.history);
  add_to(figures.stale_registers,
         stale_register_reads(workload, registers, find_stale_reads(registers)));
}

// Returns the violations of what CP mode or a CRDT guarantees.
std::vector<std::string> count_anomalies(const Workload& workload, const WorkloadRun& run,
                                         WorkloadFigures& figures) {
  std::vector<std::string> broken;
  std::vector<InvariantResult> invariants = run.invariants;
  Violations lost = workload.script.empty() ? Violations() : count_script_losses(run);
  for (std::uint32_t dataset = 0; dataset < workload.data.size(); ++dataset) {
    const Dataset& data = workload.data[dataset];
    const bool guaranteed =
        run.deployment.mode() == Mode::kCp ||
        (run.deployment.model == DataModel::kCrdt && data.type != ValueType::kRegister);
    for (const InvariantRule rule : {InvariantRule::kNonNegative, InvariantRule::kNoLostUpdate}) {
      if (rule == InvariantRule::kNonNegative && data.type != ValueType::kBounded) continue;
      const Violations found = count_violations(rule, workload, dataset, run);
      if (rule == InvariantRule::kNoLostUpdate) add_to(lost, found);
      if (data.invariant && data.invariant->rule == rule)
        invariants.push_back({*data.invariant, data.name, found});
      if (guaranteed && found.operations > 0) broken.push_back(found.example);
    }
  }
  add_to(figures.lost, lost);
  figures.lost_is_lower_bound |=
      !workload.script.empty() &&
      std::ranges::count(run.history, OpKind::kUpdate, &Operation::kind) > 0;
  figures.runs.back().lost_writes = static_cast<double>(lost.operations);
  for (const auto& [invariant, dataset, violations] : invariants) {
    auto total = std::ranges::find(figures.invariants, dataset, &InvariantResult::dataset);
    if (total == figures.invariants.end())
      total = figures.invariants.insert(total, InvariantResult{invariant, dataset});
    add_to(total->violations, violations);
    figures.runs.back().violations += static_cast<double>(violations.operations);
  }
  return broken;
}

}  // namespace

void WorkloadFigures::add(const Workload& workload, const PlanOptions& plan,
                          const WorkloadRun& run) {
  const auto report = [&](Verdict found, const std::string& problem) {
    verdict = combine_verdicts(verdict, found);
    if (found != Verdict::kYes)
      problems.push_back(deployment.label() + ", seed " + std::to_string(plan.seed) + ": " +
                         problem);
  };
  deployment = run.deployment;
  if (runs.empty()) {
    faults = run.faults;
    served = Throughput(plan.load_end, kServedSteps);
  }
  runs.emplace_back();
  count_operations(run, *this);
  measure_phases(workload, plan, run, *this);
  for (const std::string& example : count_anomalies(workload, run, *this))
    report(Verdict::kNo, example);
  for (const std::string& problem : run.problems) report(Verdict::kUnknown, problem);
  for (const std::string& warning : overload_warnings(plan, {&run}))
    warnings.push_back(deployment.label() + ": " + warning);
  if (const std::string warning = outage_warning(plan, run); !warning.empty()) {
    warnings.push_back(deployment.label() + ": " + warning);
    has_unplanned_outage = true;
  }
  if (unsupported.empty()) {
    unsupported = run.unsupported;
    refused_commands = run.refused_commands;
  }
  declares_writes = run.declares_writes;
  if (std::ranges::none_of(run.operations, &ExecutedOperation::served)) {
    guarantee = combine_verdicts(guarantee, Verdict::kUnknown);
    if (unsupported.empty() || deployment.mode() == Mode::kCp)
      report(Verdict::kUnknown, "no operation was served");
    return;
  }
  const Judged judged = judge_guarantee(deployment.level, run.history, {}, deployment.staleness);
  guarantee = combine_verdicts(guarantee, judged.verdict);
  report(judged.verdict, guarantee_name(deployment.level) + ": " +
                             std::string(to_text(judged.verdict)) + '\n' + judged.evidence());
}

std::vector<InvariantResult> WorkloadFigures::requirements() const {
  if (!invariants.empty()) return invariants;
  return {{.invariant = default_invariant(), .violations = lost}};
}

std::vector<std::string> WorkloadFigures::violated() const {
  std::vector<std::string> names;
  for (const InvariantResult& one : requirements()) {
    if (one.violations.operations > 0) names.push_back('"' + one.invariant.name + '"');
  }
  return names;
}

bool WorkloadFigures::shows_fault() const {
  for (const CompletionCounts* counts : {&writes, &reads}) {
    if (counts->of(Completion::kRefused) + counts->of(Completion::kUnknown) > 0) return true;
  }
  // The other faults are verified during the run, or affect every message.
  const auto depends_on_load = [](const FaultWindow& one) {
    return one.fault == Fault::kHole || one.fault == Fault::kSlowDisk;
  };
  const auto slowest = [](const PhaseFigures& phase) {
    return std::max(phase.latency.writes.max(), phase.latency.reads.max());
  };
  return !std::ranges::all_of(faults, depends_on_load) ||
         slowest(faulted) > slowest(healthy) + Nodes::kSlowDisk / 2;
}

Verdict WorkloadReport::verdict() const {
  if (std::ranges::all_of(columns,
                          [](const auto& one) { return one.unserved() == one.attempted(); }))
    return Verdict::kUnknown;
  Verdict all = Verdict::kYes;
  for (const WorkloadFigures& column : columns) all = combine_verdicts(all, column.verdict);
  return all;
}

}  // namespace capstan::lab
