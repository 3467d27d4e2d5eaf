#include "lab/report/workload_decision.h"

#include <algorithm>
#include <cstdint>
#include <numeric>
#include <set>
#include <utility>

#include "core/util/escape.h"
#include "lab/report/formatted.h"
#include "lab/report/workload_search.h"
#include "node/config/terminal.h"

namespace capstan::lab {
namespace {

Spread latency_of(const WorkloadFigures* column) {
  return spread_of(column->runs, &RunSummary::latency_ms);
}

// A level that served nothing has no cost, so it is rejected first.
double mean_latency(const WorkloadFigures& column) {
  const Spread latency = latency_of(&column);
  return latency.min >= 0 ? latency.mean : 0;
}

bool is_as_fast(const WorkloadFigures& column, const WorkloadFigures& other) {
  return mean_latency(column) <= mean_latency(other) * 1.05 + 0.1;
}

bool is_as_available(const WorkloadFigures& column, const WorkloadFigures& other) {
  return column.unserved() <= other.unserved();
}

bool lacks_measured_writes(const WorkloadFigures& column) {
  return column.declares_writes && column.healthy.latency.writes.p50() < 0 &&
         column.healthy.latency.reads.p50() >= 0;
}

std::string mean_latency_text(const WorkloadFigures* column) {
  return formatted("%.1f ms", latency_of(column).mean);
}

std::string share_text(std::uint64_t part, std::uint64_t whole) {
  const double percent = percent_of(part, whole);
  return percent < 0.1 ? "under 0.1 %" : formatted("%.1f %%", percent);
}

// A search reaches the operations that the measured runs lacked or always declined.
bool runs_workload(const WorkloadFigures& column) {
  const auto serves = [](const CompletionCounts& counts) {
    return counts.total() == 0 || counts.of(Completion::kAcknowledged) > 0;
  };
  return column.verdict == Verdict::kYes && column.unsupported.empty() &&
         (column.search || (serves(column.writes) && serves(column.reads)));
}

// The search of the choice also speaks for a stronger level of its mode. Session tokens and a
// staleness bound need a decision of the user, so those levels are not free.
const WorkloadFigures* stronger_at_no_cost(const WorkloadReport& report,
                                           const WorkloadFigures& choice) {
  for (const WorkloadFigures& column : report.columns) {
    const Deployment& level = column.deployment;
    if (choice.deployment.is_weaker_than(level) && !level.uses_tokens() && !level.is_bounded() &&
        !column.is_broken() && runs_workload(column) && !lacks_measured_writes(choice) &&
        is_as_fast(column, choice) && is_as_available(column, choice))
      return &column;
  }
  return nullptr;
}

void advise(const WorkloadReport& report, Decision& decision) {
  const WorkloadFigures* stronger = stronger_at_no_cost(report, *decision.choice);
  decision.advised = stronger != nullptr ? stronger : decision.choice;
  decision.keyspaces =
      advise_keyspaces(report.workload, *decision.choice, decision.advised->deployment);
  for (const EvidenceGap& gap : decision.gaps) {
    std::erase_if(decision.keyspaces, [&](const KeyspaceAdvice& keyspace) {
      return std::ranges::find_first_of(keyspace.holds, gap.prefixes) != keyspace.holds.end();
    });
  }
  if (decision.gaps.empty())
    decision.commands = {"capstan serve " + decision.advised->deployment.flags()};
  for (const KeyspaceAdvice& keyspace : decision.keyspaces)
    decision.commands.push_back(keyspace.command);
}

std::string gap_sentence(const Decision& decision) {
  std::set<std::string> prefixes;
  for (const EvidenceGap& gap : decision.gaps)
    prefixes.insert(gap.prefixes.begin(), gap.prefixes.end());
  const bool is_short = !prefixes.empty() && prefixes.size() <= 8 && !prefixes.contains("");
  return " No command deploys " +
         (is_short ? "the keys under " +
                         escape_controls(node::listed({prefixes.begin(), prefixes.end()}))
                   : "the affected keys") +
         "; see the warnings.";
}

// The sentences that a reader needs with the first one.
std::string qualifications(const Decision& decision) {
  std::string text = decision.gaps.empty() ? "" : gap_sentence(decision);
  if (decision.advised != decision.choice && !decision.commands.empty())
    text += ' ' + decision.advised->deployment.label() +
            " was as fast and as available, and guarantees more, so the commands use it.";
  if (const auto& search = decision.choice->search)
    text += " The search ran " + orders_phrase(search->orders) + '.';
  return text;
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
  if (!fastest.violated().empty() && mean_latency_text(&fastest) != mean_latency_text(&choice)) {
    text += ' ' + fastest.deployment.label() + " took " + mean_latency_text(&fastest) +
            ", but violated " + node::listed(fastest.violated()) + '.';
  }
  return text;
}

// Why a search without a counterexample is no evidence. It is empty if it is.
std::string gap_in_search(const WorkloadReport& report, const WorkloadFigures& column) {
  const Coverage& coverage = column.search->coverage;
  if (2 * coverage.undecided > coverage.trials) return "most trials were undecided";
  for (std::size_t i = 0; i < kRisks.size() && coverage.undecided > 0; ++i) {
    const auto risk = static_cast<Risk>(i);
    const bool applies = !report.workload.accepted.contains(risk) && !is_client_risk(risk) &&
                         (risk != Risk::kDiskLoss || report.plan.nodes > 2);
    if (applies && coverage.faults[i] == 0)
      return "no trial with " + risk_phrase(risk) + " was decided";
  }
  std::vector<std::string> missing;
  for (const OperationCoverage& op : coverage.operations) {
    const auto measured = column.measured.find(op.type.name);
    const bool can_write =
        !op.type.is_query && measured != column.measured.end() && measured->second;
    if (op.type.is_enabled && (can_write ? op.wrote : op.wrote + op.completed) == 0)
      missing.push_back('"' + op.type.name + '"');
  }
  return missing.empty() ? "" : node::listed(missing) + " never ran to completion in the search";
}

std::string risk_advice(const WorkloadReport& report, const Decision& decision) {
  std::vector<std::string> accepted;
  accepted.reserve(report.workload.accepted.size());
  for (const Risk risk : report.workload.accepted) accepted.push_back(risk_phrase(risk));
  std::string text =
      accepted.empty() ? "" : " The workload accepts the risk of " + node::listed(accepted) + '.';
  for (const WorkloadFigures* column : decision.rejected) {
    if (column->counterexample() == nullptr || !column->violated().empty()) continue;
    for (const TrialStep& step : column->counterexample()->trial) {
      const Risk risk = step.risk().value_or(Risk::kPartition);
      if (risk <= Risk::kCrash) continue;
      return text + " The counterexample for " + column->deployment.label() + " needs " +
             risk_phrase(risk) + "; --accept=" + std::string(kRisks[std::to_underlying(risk)]) +
             " accepts that risk.";
    }
  }
  return text;
}

std::string conditions_of(const WorkloadReport& report, const Decision& decision) {
  const WorkloadFigures& choice = *decision.choice;
  const Deployment& chosen = choice.deployment;
  std::string text;
  std::vector<std::string> ties;
  for (const WorkloadFigures* tie : decision.ties) {
    if (!chosen.is_weaker_than(tie->deployment)) ties.push_back(tie->deployment.label());
  }
  if (!ties.empty())
    text += " The latency difference to " + node::listed(ties) + " is within the spread over " +
            std::to_string(report.seeds()) + " seeds.";
  if (report.workload.client.routing == Routing::kPinned) text += " No user may ever change node.";
  if (chosen.model == DataModel::kCrdt) text += " The application must use the CRDT commands.";
  if (decision.advised->deployment.uses_tokens())
    text += " Its clients must pass their session tokens.";
  if (chosen.mode() == Mode::kCp && report.plan.leader && !report.plan.links.regions.empty())
    text += " The leader was in " + report.plan.links.region_of(*report.plan.leader) + '.';
  if (decision.advised->deployment.level > ComparedLevel::kApQuorum &&
      decision.keyspaces.size() > 1)
    text += " Causal order holds only within one keyspace.";
  for (const KeyspaceAdvice& keyspace : decision.keyspaces)
    text += keyspace.note.empty() ? "" : ' ' + keyspace.note;
  text += choice.search
              ? risk_advice(report, decision)
              : " No counterexample search ran, so a rare race or another fault can break it.";
  if (choice.search && choice.search->is_shortened)
    text += " The search was shorter than its default of " +
            std::to_string(choice.search->default_trials) + " trials, and is weaker evidence.";
  if (const WorkloadFigures& cp = report.columns.front();
      cp.deployment.level == ComparedLevel::kCp && cp.is_broken())
    text += " Check the application for a bug, because CP " + rejection_reason(cp) + '.';
  if (report.workload.faults.empty())
    text += " The measured runs had no fault; --cut=n1 adds the cost of a partition.";
  if (!choice.warnings.empty()) text += " Read the warnings before you rely on these figures.";
  if (!chosen.names_level) return text + " --levels=all adds the levels between CP and AP.";
  return text + (report.seeds() == 1 ? " One seed shows no spread; add --seeds=3." : "");
}

void explain_no_level(const WorkloadReport& report, const std::string& goal, Decision& decision) {
  const WorkloadFigures& first = report.columns.front();
  decision.text = "No level both acknowledged the workload's operations and " + goal + '.';
  if (first.deployment.level != ComparedLevel::kCp) {
    decision.text += " --levels=all adds the stronger levels.";
  } else if (first.is_broken() && first.unsupported.empty()) {
    decision.has_application_bug = true;
    decision.text.insert(0, "The application or its invariant has a bug, because even CP " +
                                rejection_reason(first) + ". ");
    if (first.counterexample() != nullptr) {
      decision.example = &first;
      if (const std::string note = forced_draws_note(*first.counterexample()); !note.empty())
        decision.text += ' ' + note;
    }
  }
  decision.text += risk_advice(report, decision);
}

}  // namespace

std::vector<std::size_t> cheapest_first(const WorkloadReport& report) {
  const auto& columns = report.columns;
  const auto cost = [&](std::size_t i) { return mean_latency(columns[i]); };
  std::vector<std::size_t> left(columns.size()), order;
  std::iota(left.begin(), left.end(), 0U);
  std::ranges::stable_sort(left, std::greater(),
                           [&](std::size_t i) { return columns[i].deployment.level; });
  while (!left.empty()) {
    const WorkloadFigures& fastest = columns[std::ranges::min(left, {}, cost)];
    std::size_t next =
        *std::ranges::find_if(left, [&](std::size_t i) { return is_as_fast(columns[i], fastest); });
    const auto cp = std::ranges::find_if(left, [&](std::size_t i) {
      return columns[i].deployment.mode() == Mode::kCp && is_as_fast(columns[i], fastest) &&
             is_as_available(columns[i], columns[next]) && !lacks_measured_writes(columns[next]);
    });
    if (cp != left.end()) next = *cp;
    const auto weaker = std::ranges::find_if(left, [&](std::size_t i) {
      return columns[i].deployment.is_weaker_than(columns[next].deployment);
    });
    if (weaker != left.end()) next = *weaker;
    order.push_back(next);
    std::erase(left, next);
  }
  return order;
}

std::string obstacle_to_answer(const WorkloadReport& report) {
  if (report.verdict() != Verdict::kYes)
    return "These runs give no answer, because a check failed or was undecided.";
  if (std::ranges::any_of(report.columns, &WorkloadFigures::has_unplanned_outage))
    return "These runs give no answer, because many operations failed outside any fault.";
  if (report.columns.front().invariants.empty() &&
      std::ranges::any_of(report.columns, &WorkloadFigures::lost_is_lower_bound))
    return "An answer needs an invariant, because not every lost write of these commands can be "
           "counted.";
  return "";
}

Decision decide(const WorkloadReport& report) {
  Decision decision{.text = obstacle_to_answer(report)};
  if (!decision.text.empty()) return decision;
  const std::vector<std::size_t> order = cheapest_first(report);
  const WorkloadFigures* choice = nullptr;
  for (const std::size_t index : order) {
    const WorkloadFigures* column = &report.columns[index];
    if (column->is_broken() || !runs_workload(*column)) {
      if (choice != nullptr) continue;
      decision.rejected.push_back(column);
      if (decision.example == nullptr && column->counterexample() != nullptr &&
          column->unsupported.empty())
        decision.example = column;
    } else if (choice == nullptr) {
      choice = column;
    } else if (report.seeds() > 1 && latency_of(column).overlaps(latency_of(choice))) {
      decision.ties.push_back(column);
    }
  }
  const std::string goal = report.columns.front().invariants.empty()
                               ? "lost no write in these runs"
                               : "kept every invariant in these runs";
  if (choice == nullptr) {
    explain_no_level(report, goal, decision);
    return decision;
  }
  if (!choice->search && choice->declares_writes && choice->writes.total() == 0) {
    decision.text =
        "These runs give no answer, because no operation that writes ran. Raise --duration or "
        "--rate, or omit --trials=0.";
    decision.ties.clear();
    return decision;
  }
  std::string trials;
  if (choice->search) {
    CAPSTAN_ASSERT(choice->search->is_complete);
    decision.tested = choice;
    if (const std::string gap = gap_in_search(report, *choice); !gap.empty()) {
      decision.text =
          "These runs give no answer, because " + gap + " at " + choice->deployment.label() + '.';
      if (choice->search->coverage.undecided == 0)
        decision.text += " If it always declines, add initial data that lets it succeed.";
      decision.ties.clear();
      return decision;
    }
    const Coverage& coverage = choice->search->coverage;
    trials = " and in " + std::to_string(coverage.trials - coverage.undecided) +
             " trials that tried to break it";
    decision.gaps = choice->search->evidence.gaps(report.workload.script);
    for (const EvidenceGap& gap : decision.gaps)
      decision.warnings.push_back(gap_warning(report.workload, gap));
    for (const OperationCoverage& op : coverage.operations) {
      if (op.type.is_enabled && op.completed == 0)
        decision.warnings.push_back('"' + op.type.name +
                                    "\" always declined in the search, so its success is untested. "
                                    "Add initial data that lets it succeed.");
    }
    if (!coverage.unreached.empty()) {
      trials += ", but it MAY BE UNSAFE beyond the bounds of the search";
      decision.warnings.push_back(unreached_warning(coverage));
    }
    if (!decision.gaps.empty())
      trials += coverage.unreached.empty() ? ", but the EVIDENCE IS INCOMPLETE"
                                           : ", and the EVIDENCE IS INCOMPLETE";
  }
  if (lacks_measured_writes(*choice)) {
    decision.warnings.emplace_back(
        "No write was measured on a healthy cluster, so the levels are ranked by their reads. "
        "Among equals, the weaker level is first. Raise --duration or --rate to measure writes.");
  }
  decision.choice = choice;
  advise(report, decision);
  decision.text = choice->deployment.label() + " is the fastest level that " + goal + trials + '.' +
                  qualifications(decision) + " The mean latency of " + choice->deployment.label() +
                  " was " + mean_latency_text(choice) + '.' +
                  costs_of(*choice, report.columns[order.front()]) +
                  conditions_of(report, decision);
  return decision;
}

}  // namespace capstan::lab
