#include "lab/report/workload_decision.h"

#include <algorithm>
#include <cstdint>
#include <utility>

#include "lab/report/formatted.h"
#include "node/config/terminal.h"

namespace capstan::lab {
namespace {

Spread latency_of(const WorkloadFigures* column) {
  return spread_of(column->runs, &RunSummary::latency_ms);
}

std::string mean_latency_text(const WorkloadFigures* column) {
  return formatted("%.1f ms", latency_of(column).mean);
}

std::string share_text(std::uint64_t part, std::uint64_t whole) {
  const double percent = percent_of(part, whole);
  return percent < 0.1 ? "under 0.1 %" : formatted("%.1f %%", percent);
}

std::vector<std::string> violated_by(const WorkloadFigures& column) {
  std::vector<std::string> names;
  for (const InvariantResult& one : column.requirements()) {
    if (one.violations.operations > 0) names.push_back('"' + one.invariant.name + '"');
  }
  return names;
}

bool runs_workload(const WorkloadFigures& column) {
  const auto serves = [](const CompletionCounts& counts) {
    return counts.total() == 0 || counts.of(Completion::kAcknowledged) > 0;
  };
  return column.verdict == Verdict::kYes && column.unsupported.empty() && serves(column.writes) &&
         serves(column.reads);
}

std::string costs_of(const WorkloadFigures& choice, const WorkloadFigures& fastest) {
  std::vector<std::string> costs;
  if (choice.unserved() > 0)
    costs.push_back("left " + share_text(choice.unserved(), choice.attempted()) +
                    " of the operations unserved");
  if (choice.stale.stale > 0)
    costs.push_back("answered " + share_text(choice.stale.stale, choice.stale.reads) +
                    " of the reads with stale data");
  if (choice.lost.operations > 0)
    costs.push_back((choice.lost_is_lower_bound ? "lost at least " : "lost ") +
                    std::to_string(choice.lost.operations) + " writes");
  std::string text = costs.empty() ? " It served every operation without a stale read."
                                   : " It " + node::listed(costs) + '.';
  if (!violated_by(fastest).empty() && mean_latency_text(&fastest) != mean_latency_text(&choice)) {
    text += ' ' + fastest.deployment.label() + " took " + mean_latency_text(&fastest) +
            ", but violated " + node::listed(violated_by(fastest)) + '.';
  }
  return text;
}

}  // namespace

Decision decide(const WorkloadReport& report) {
  std::vector<const WorkloadFigures*> ranked;
  for (const WorkloadFigures& column : report.columns) {
    if (runs_workload(column)) ranked.push_back(&column);
  }
  if (report.verdict() != Verdict::kYes)
    return {.text = "These runs give no answer, because a check failed or was undecided."};
  if (std::ranges::any_of(report.columns, &WorkloadFigures::has_unplanned_outage))
    return {.text = "These runs give no answer, because many operations failed outside any fault."};
  if (report.columns.front().invariants.empty() &&
      std::ranges::any_of(report.columns, &WorkloadFigures::lost_is_lower_bound)) {
    return {.text =
                "An answer needs an invariant, because not every lost write of these commands can "
                "be counted."};
  }
  // At equal latency, a level without tokens is simpler to use.
  std::ranges::stable_sort(ranked, {}, [](const WorkloadFigures* one) {
    return std::pair(latency_of(one).mean, one->deployment.level == ComparedLevel::kApSession);
  });
  Decision decision;
  std::vector<std::string> ties;
  for (const WorkloadFigures* column : ranked) {
    if (!violated_by(*column).empty()) continue;
    if (decision.choice == nullptr) {
      decision.choice = column;
    } else if (report.seeds() > 1 && latency_of(column).overlaps(latency_of(decision.choice))) {
      decision.ties.push_back(column);
      ties.push_back(column->deployment.label());
    }
  }
  const std::string goal = report.columns.front().invariants.empty()
                               ? "lost no write in these runs"
                               : "kept every invariant in these runs";
  if (decision.choice == nullptr)
    return {.text = "No level both acknowledged the workload's operations and " + goal + '.'};
  const Deployment& chosen = decision.choice->deployment;
  decision.text = chosen.label() + " is the fastest level that " + goal +
                  ", with a mean latency of " + mean_latency_text(decision.choice) + '.' +
                  costs_of(*decision.choice, *ranked.front());
  if (!ties.empty())
    decision.text += " The latency difference to " + node::listed(ties) +
                     " is within the spread over " + std::to_string(report.seeds()) + " seeds.";
  if (chosen.model == DataModel::kCrdt)
    decision.text += " The application must use the CRDT commands.";
  if (chosen.level == ComparedLevel::kApSession)
    decision.text += " Its clients must pass their session tokens.";
  if (chosen.level > ComparedLevel::kApQuorum)
    decision.text += " Causal order holds only within one keyspace.";
  if (report.workload.faults.empty())
    decision.text += " The runs had no fault. A partition (--cut=n1) can change the answer.";
  if (!decision.choice->warnings.empty())
    decision.text += " Read the warnings before you rely on these figures.";
  if (!chosen.names_level) {
    decision.text += " --levels=all adds the levels between CP and AP.";
  } else if (report.seeds() == 1) {
    decision.text += " One seed shows no spread; add --seeds=3.";
  }
  decision.commands = {"capstan serve " + chosen.flags(),
                       "capstan keyspace create PREFIX " + chosen.flags()};
  return decision;
}

}  // namespace capstan::lab
