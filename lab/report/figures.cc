#include "lab/report/figures.h"

#include <algorithm>
#include <functional>
#include <numeric>
#include <set>
#include <tuple>
#include <utility>

#include "lab/check/additions.h"
#include "lab/check/elements.h"
#include "lab/check/guarantee.h"
#include "lab/report/run_warnings.h"
#include "lab/run/nodes.h"

namespace capstan::lab {
namespace {

bool at_side(const Operation& op, const Side& side) {
  return std::ranges::find(side, op.node) != side.end();
}

// The longest stretch of [from, to] in which no write of that side was acknowledged.
Micros longest_silence(const History& history, const Side& nodes, Micros from, Micros to) {
  std::vector<Micros> ends;
  for (const Operation& op : history) {
    if (op.is_write() && op.acknowledged() && at_side(op, nodes) && op.end > from && op.end < to) {
      ends.push_back(op.end);
    }
  }
  std::ranges::sort(ends);
  Micros longest = 0, last = from;
  for (Micros end : ends) {
    longest = std::max(longest, end - last);
    last = end;
  }
  return std::max(longest, to - last);
}

using OperationFilter = std::function<bool(const Operation&)>;

struct OperationScope {
  OperationFilter includes;
  OperationFilter is_late = [](const Operation&) { return false; };
  bool served(const Operation& op) const {
    return op.acknowledged() && includes(op) && !is_late(op);
  }
};

// Selects the operations sent during a fault, and those among them that waited for the heal. A
// request that was merely in flight at a serving node is not late. `faults` outlives the result.
OperationScope during_any(const History& history, std::span<const FaultWindow> faults) {
  // The fault, the node, and whether it serves writes or reads.
  std::set<std::tuple<const FaultWindow*, std::uint32_t, bool>> serving;
  for (const FaultWindow& fault : faults) {
    for (const Operation& op : history) {
      const bool in_last_second = op.end < fault.to && op.end >= fault.to - kSecond;
      if (fault.contains(op.start) && op.acknowledged() && in_last_second)
        serving.emplace(&fault, op.node, op.is_write());
    }
  }
  const auto includes = [faults](const Operation& op) {
    return std::ranges::any_of(faults, [&](const auto& fault) { return fault.contains(op.start); });
  };
  const auto is_late = [faults, serving](const Operation& op) {
    return std::ranges::any_of(faults, [&](const FaultWindow& fault) {
      return fault.contains(op.start) && op.end >= fault.to &&
             !serving.contains({&fault, op.node, op.is_write()});
    });
  };
  return {includes, is_late};
}

SideFigures side_figures(const History& history, const OperationScope& scope, Side nodes) {
  SideFigures side{.nodes = std::move(nodes)};
  std::vector<Micros> refusals;
  for (const Operation& op : history) {
    if (!at_side(op, side.nodes) || !scope.includes(op)) continue;
    if (!op.is_write()) {
      ++side.reads;
      if (op.acknowledged()) ++(scope.is_late(op) ? side.reads_late : side.reads_answered);
      if (op.outcome == Outcome::kFailed) ++side.reads_refused;
      continue;
    }
    ++side.writes;
    if (op.acknowledged()) {
      ++(scope.is_late(op) ? side.writes_late : side.accepted);
      side.longest_wait = std::max(side.longest_wait, op.end - op.start);
    } else if (op.outcome == Outcome::kFailed) {
      ++side.refused;
      side.sold_out += op.reason == Reason::kInvalid ? 1 : 0;
      refusals.push_back(op.end - op.start);
    } else {
      ++side.unknown;
      if (op.end != Operation::kNever) {
        side.unknown_max = std::max(side.unknown_max, op.end - op.start);
      }
    }
  }
  side.refusal_p99 = Latency(std::move(refusals)).p99();
  return side;
}

StaleReads stale_within(const History& history, const std::vector<bool>& stale,
                        const OperationScope& scope) {
  return count_marked_reads(history, stale, [&](const Operation& op) { return scope.served(op); });
}

ReadWriteLatency latency_within(const History& history, const OperationFilter& includes) {
  std::vector<Micros> writes, reads;
  for (const Operation& op : history) {
    if (!op.acknowledged() || !includes(op)) continue;
    (op.is_write() ? writes : reads).push_back(op.end - op.start);
  }
  return {Latency(std::move(writes)), Latency(std::move(reads))};
}

PhaseFigures phase_figures(const History& history, const std::vector<bool>& stale,
                           const OperationScope& scope, const Side& all) {
  PhaseFigures phase{.latency = latency_within(history, scope.includes),
                     .total = side_figures(history, scope, all),
                     .stale = stale_within(history, stale, scope),
                     .visibility = measure_visibility(
                         history, stale, [&](const Operation& op) { return scope.served(op); })};
  for (const std::uint32_t node : all) {
    phase.nodes.push_back(latency_within(
        history, [&](const Operation& op) { return op.node == node && scope.includes(op); }));
  }
  return phase;
}

void add_rates(const WorkloadRun& run, const std::vector<bool>& stale, ModeFigures& figures) {
  constexpr Micros kUnit = 100 * kMillisecond;
  const Micros step = kUnit * std::max<Micros>(2, run.load_end / kUnit / kChartPointsMax + 1);
  figures.write_rate = figures.read_rate = figures.stale_rate =
      Throughput::in_steps_of(step, run.load_end);
  for (std::size_t i = 0; i < run.history.size(); ++i) {
    const Operation& op = run.history[i];
    if (op.acknowledged()) (op.is_write() ? figures.write_rate : figures.read_rate).add(op.end);
    if (!op.is_write() && stale[i]) figures.stale_rate.add(op.end);
  }
}

// From the heal to the first write that the node accepted after it; -1: none.
Micros accepts_after(const History& history, Micros heal_at, std::uint32_t node) {
  Micros first = -1;
  for (const Operation& op : history) {
    if (op.node != node || !op.is_write() || !op.acknowledged() || op.start < heal_at) continue;
    const Micros after = op.end - heal_at;
    if (first < 0 || after < first) first = after;
  }
  return first;
}

// The same for the last of the nodes without a majority.
Micros correct_after(const History& history, const FaultWindow& fault) {
  Micros last = -1;
  for (const std::uint32_t node : cut_off(fault.sides)) {
    const Micros after = accepts_after(history, fault.to, node);
    if (after < 0) return -1;
    last = std::max(last, after);
  }
  return last;
}

void add_fault_figures(const History& history, const std::vector<bool>& stale,
                       const FaultWindow& window, ModeFigures& figures) {
  const OperationScope scope = during_any(history, {&window, 1});
  const auto measure = [&](const Side& nodes) {
    SideFigures side = side_figures(history, scope, nodes);
    side.longest_silence = longest_silence(history, nodes, window.from, window.to);
    return side;
  };
  FaultFigures fault{.window = window, .stale = stale_within(history, stale, scope)};
  Side others;
  for (std::size_t i = 0; i < window.sides.size(); ++i) {
    const Side& nodes = window.sides[i];
    fault.sides.push_back(measure(nodes));
    fault.sides.back().majority = i == majority_side(window.sides);
    if (i > 0) others.insert(others.end(), nodes.begin(), nodes.end());
  }
  if (figures.faults.empty()) {
    figures.sides = fault.sides;
    figures.alone = fault.sides.front();
    figures.together = measure(others);
  }
  SideFigures& total = figures.faulted.total;
  total.longest_silence = std::max(total.longest_silence,
                                   longest_silence(history, total.nodes, window.from, window.to));
  figures.faults.push_back(std::move(fault));
}

struct CheckedHistory {
  std::vector<bool> stale;
  Accounts accounts;
  LinearizableResult linearizable;
};

// What reads saw, and what became of the writes.
CheckedHistory judge(const WorkloadRun& run, const PlanOptions& plan) {
  const History& history = run.history;
  switch (plan.type) {
    case ValueType::kRegister:
      return {find_stale_reads(history), settle_accounts(run.mode(), history, run.replicas.finals),
              check_linearizable(history)};
    case ValueType::kSet:
    case ValueType::kList:
    case ValueType::kSiblings:
      return {find_lacking_reads(history),
              settle_elements(run.mode(), history, run.replicas.finals),
              check_reads_of_elements(history)};
    case ValueType::kCounter:
    case ValueType::kFloat:
    case ValueType::kBounded:
      break;
  }
  const std::int64_t stock = initial_stock(plan);
  return {find_short_reads(history, stock),
          settle_additions(run.mode(), history, run.replicas.finals, stock),
          check_reads_of_numbers(history, stock)};
}

// A slow disk or a pause can delay requests without failing any.
bool delayed_writes(const FaultFigures& fault) {
  const FaultWindow& window = fault.window;
  const Micros wait = fault.sides.front().longest_wait;
  if (window.fault == Fault::kSlowDisk) return wait >= Nodes::kSlowDisk;
  return window.fault == Fault::kPause && wait >= (window.to - window.from) / 2;
}

bool faults_had_effect(const Figures& figures) {
  const SideFigures& cp = figures.cp.faulted.total;
  return cp.refused + cp.unknown > cp.sold_out || figures.ap.keys_with_two_values > 0 ||
         std::ranges::any_of(figures.cp.faults, delayed_writes) ||
         std::ranges::any_of(figures.ap.faults, delayed_writes);
}

// The absence of an effect proves nothing if the load may have missed most of the fault.
bool load_covered_fault(const RunRecord& record, const Figures& figures) {
  if (record.cp.has_uncontrolled_fault || record.ap.has_uncontrolled_fault) return false;
  const Micros middle = std::midpoint(record.plan.cut_at, record.plan.heal_at);
  return record.cp.faults.front().from <= middle && figures.cp.faulted.total.writes > 0;
}

// The figures that need no checker.
ModeFigures client_figures(const WorkloadRun& run, const PlanOptions& plan,
                           const std::vector<bool>& stale) {
  const History& history = run.history;
  const std::vector<FaultWindow>& windows = run.faults;
  ModeFigures figures{history_figures(history, stale, windows, plan.nodes), run.mode(),
                      run.replicas.durability};
  add_rates(run, stale, figures);
  figures.latency = latency_within(history, [](const Operation&) { return true; });
  SideFigures& healthy = figures.healthy.total;
  healthy.longest_silence =
      longest_silence(history, healthy.nodes, 0, windows.empty() ? run.load_end : windows[0].from);
  for (const FaultWindow& window : windows) add_fault_figures(history, stale, window, figures);
  if (windows.empty()) return figures;

  const FaultWindow& last = *std::ranges::max_element(windows, {}, &FaultWindow::to);
  figures.correct_after = correct_after(history, last);
  if (const std::optional<std::size_t> majority = majority_side(last.sides)) {
    figures.heal_stall = longest_silence(history, last.sides[*majority], last.to,
                                         std::min(last.to + kSecond, run.load_end));
  }
  figures.keys_with_two_values = run.replicas.keys_with_two_values;
  figures.equal_after = run.replicas.equal_after;
  figures.reconcile_bytes = run.replicas.reconcile_bytes;
  return figures;
}

}  // namespace

HistoryFigures history_figures(const History& history, const std::vector<bool>& stale,
                               const std::vector<FaultWindow>& faults, std::uint32_t nodes) {
  Side all(nodes);
  std::iota(all.begin(), all.end(), 0U);
  const OperationScope healthy{[&](const Operation& op) { return is_healthy(op, faults); }};
  return {.healthy = phase_figures(history, stale, healthy, all),
          .faulted = phase_figures(history, stale, during_any(history, faults), all),
          .stale_overall = count_marked_reads(history, stale)};
}

ModeFigures mode_figures(const WorkloadRun& run, const PlanOptions& plan) {
  CheckedHistory checked = judge(run, plan);
  ModeFigures figures = client_figures(run, plan, checked.stale);
  figures.accounts = std::move(checked.accounts);
  figures.linearizable = std::move(checked.linearizable);
  if (std::ranges::none_of(run.history, &Operation::acknowledged)) {
    figures.linearizable.verdict = figures.accounts.verdict = Verdict::kUnknown;
    figures.linearizable.counterexample = figures.accounts.detail = "no request was served";
  }
  if (run.mode() == Mode::kAp)
    figures.causal = judge_guarantee(ComparedLevel::kApLocal, run.history);
  figures.convergence = check_convergence(run.mode(), run.replicas.finals);
  // Replicas must converge only after a heal, and the write ledger requires converged replicas.
  if (run.has_uncontrolled_fault && figures.convergence.verdict == Verdict::kNo) {
    figures.convergence.verdict = figures.accounts.verdict = Verdict::kUnknown;
    figures.convergence.detail.insert(0, "a fault may still be in force; ");
  }
  const auto silent = std::ranges::find(run.replicas.finals, false, &FinalState::told);
  if (run.replicas.finals.empty() || silent != run.replicas.finals.end()) {
    figures.convergence = {.verdict = Verdict::kUnknown,
                           .detail = run.replicas.finals.empty()
                                         ? "the nodes' final states are missing"
                                         : silent->name + " did not report its final state"};
    figures.accounts.verdict = Verdict::kUnknown;
  }
  return figures;
}

Figures figures_of(const RunRecord& record) {
  Figures figures{.cp = mode_figures(record.cp, record.plan),
                  .ap = mode_figures(record.ap, record.plan)};
  figures.warnings = run_warnings(record);
  if (!figures.cp.faults.empty() && !faults_had_effect(figures)) {
    figures.cut_was_real = load_covered_fault(record, figures) ? Verdict::kNo : Verdict::kUnknown;
  }

  Verdict all = figures.cp.linearizable.verdict;
  if (figures.ap.mode == Mode::kCp) all = combine_verdicts(all, figures.ap.linearizable.verdict);
  for (const ModeFigures* mode : {&figures.cp, &figures.ap}) {
    all = combine_verdicts(all, mode->convergence.verdict);
    all = combine_verdicts(all, mode->accounts.verdict);
  }
  // A history that is too large for the causal check is still decided by the other checks.
  if (figures.ap.causal.verdict == Verdict::kNo) all = Verdict::kNo;
  all = combine_verdicts(all, figures.cut_was_real);
  if (!record.cp.problems.empty() || !record.ap.problems.empty()) {
    all = combine_verdicts(all, Verdict::kUnknown);
  }
  figures.verdict = all;
  return figures;
}

int exit_code(Verdict verdict) {
  return verdict == Verdict::kYes ? 0 : verdict == Verdict::kNo ? 1 : 5;
}

}  // namespace capstan::lab
