#include "lab/report/workload_search.h"

#include <algorithm>
#include <array>
#include <map>
#include <set>
#include <utility>

#include "core/util/escape.h"
#include "lab/report/formatted.h"
#include "lab/report/markup.h"
#include "node/config/options.h"
#include "node/config/terminal.h"

namespace capstan::lab {
namespace {

// "2 x book with a partition"
std::string counterexample_summary(const Counterexample& found, const Coverage& coverage) {
  std::map<std::uint32_t, int> counts;
  std::map<std::uint32_t, std::uint32_t> first_nodes;  // by user
  std::set<std::string> causes;
  std::set<std::uint32_t> nodes;
  for (Micros busy_until = 0; const TrialOperation& op : found.result.operations) {
    ++counts[op.type];
    nodes.insert(op.node);
    if (first_nodes.try_emplace(op.user, op.route.front()).first->second != op.route.front())
      causes.insert("a change of node");
    if (op.route.size() > 1) causes.insert("a failover");
    if (op.start < busy_until) causes.insert("an overlap in time");
    busy_until = std::max(busy_until, op.end);
  }
  for (const TrialStep& step : found.trial) {
    if (const auto risk = step.risk()) causes.insert(risk_phrase(*risk));
    if (step.kind == TrialStep::Kind::kWait && step.time > kSimulatedWaitMax)
      causes.insert("a wait of " + long_time_text(in_seconds(step.time)));
  }
  std::vector<std::string> names;
  names.reserve(counts.size());
  for (const auto& [type, count] : counts)
    names.push_back((count > 1 ? std::to_string(count) + " x " : "") +
                    coverage.operations[type].type.name);
  if (names.empty()) names.emplace_back("no operation");
  if (!causes.empty())
    return node::listed(names) + " with " + node::listed({causes.begin(), causes.end()});
  return node::listed(names) + (nodes.size() > 1 ? " on different nodes" : " without a fault");
}

std::string tested_operations(const Workload& workload, const WorkloadFigures& column) {
  std::vector<std::string> parts;
  for (const OperationCoverage& op : column.search->coverage.operations) {
    std::string note = std::to_string(op.completed) + " times";
    if (!op.type.is_query && op.wrote == 0) note += ", never wrote";
    if (!workload.script.empty() && !column.measured.contains(op.type.name))
      note += ", absent from the measured runs";
    parts.push_back(op.type.name + " (" + (op.type.is_enabled ? note : "weight 0, not run") + ')');
  }
  return node::listed(parts) + '.';
}

std::string tested_faults(const Coverage& coverage) {
  std::vector<std::string> parts;
  for (std::size_t i = 0; i < kRisks.size(); ++i) {
    if (coverage.faults[i] == 0) continue;
    const auto risk = static_cast<Risk>(i);
    parts.push_back(std::to_string(coverage.faults[i]) + " with " + risk_phrase(risk) +
                    (risk == Risk::kPartition
                         ? " of up to " + long_time_text(in_seconds(coverage.longest_partition))
                         : ""));
  }
  if (coverage.user_moves > 0)
    parts.push_back(std::to_string(coverage.user_moves) + " with a user who changed node");
  return std::to_string(coverage.trials) +
         (parts.empty() ? "" : ", including " + node::listed(parts)) + '.';
}

std::vector<OperationType> types_of(const WorkloadFigures& column) {
  std::vector<OperationType> types;
  for (const OperationCoverage& op : column.search->coverage.operations) types.push_back(op.type);
  return types;
}

// "lines 4 to 6 and 9"
std::string lines_text(const std::vector<std::uint32_t>& lines) {
  std::vector<std::string> runs;
  for (std::size_t first = 0, last = 0; first < lines.size(); first = ++last) {
    while (last + 1 < lines.size() && lines[last + 1] == lines[last] + 1) ++last;
    runs.push_back(std::to_string(lines[first]) +
                   (last > first ? " to " + std::to_string(lines[last]) : ""));
  }
  return (lines.size() == 1 ? "line " : "lines ") + node::listed(runs);
}

}  // namespace

std::vector<StoryStep> counterexample_story(const WorkloadFigures& column) {
  return trial_story(column.counterexample()->trial, column.counterexample()->result,
                     types_of(column));
}

std::string trial_conclusion(const TrialRecord& result) {
  using enum TrialRecord::Kind;
  std::string message = escape_controls(result.message);
  if (message.ends_with('.')) message.pop_back();
  if (result.kind == kPassed) return "keeps every invariant";
  if (result.kind == kViolated) return "violates \"" + result.invariant + "\": " + message;
  if (result.kind == kUnsupported) return "cannot run " + message;
  return (result.kind == kUndecided ? "could not be checked: " : "makes the script fail: ") +
         message;
}

std::string replay_command(const WorkloadReport& report, const WorkloadFigures& column) {
  std::string command = report.replay_command;
  if (const std::optional<std::uint64_t> seed = column.counterexample()->seed) {
    constexpr std::string_view kFlag = " --seed ";
    const std::size_t at = command.find(kFlag) + kFlag.size();
    command.replace(at, command.find(' ', at) - at, std::to_string(*seed));
  }
  return command + " --levels " + column.deployment.name() + " --replay " +
         trial_text(column.counterexample()->trial);
}

std::string counterexample_text(const WorkloadReport& report, const WorkloadFigures& column) {
  return plain_paragraph(column.deployment.label() + ' ' +
                         trial_conclusion(column.counterexample()->result) + '.') +
         story_text(counterexample_story(column)) + "To replay it:\n  " +
         replay_command(report, column) + '\n';
}

std::string counterexample_html(const WorkloadReport& report, const WorkloadFigures& column) {
  const Counterexample& found = *column.counterexample();
  const std::string drawing =
      sequence_html(trial_diagram(found.trial, found.result, types_of(column), report.plan.nodes));
  return "<div class=\"card\">" + drawing + "<p class=\"bad\">" +
         escaped("The run " + trial_conclusion(found.result)) + ".</p>" +
         report_note("To replay it:") + "<pre>" + escaped(replay_command(report, column)) +
         "</pre></div>\n";
}

std::string rejection_reason(const WorkloadFigures& column) {
  if (!column.refused_commands.empty()) return "refuses " + column.refused_commands;
  if (!column.unsupported.empty()) return "cannot run " + column.unsupported;
  if (const Counterexample* found = column.counterexample()) {
    const bool violates = found->result.kind == TrialRecord::Kind::kViolated;
    return (violates ? "violates \"" + found->result.invariant + "\": "
                     : "makes the script fail: ") +
           counterexample_summary(*found, column.search->coverage);
  }
  if (column.violated().empty()) return "did not serve both reads and writes";
  return "violated " + node::listed(column.violated()) + " in the measured runs";
}

std::string unreached_warning(const Coverage& coverage) {
  std::vector<std::string> parts;
  for (const auto& [kind, value, operation] : coverage.unreached) {
    if (kind == UnreachedLimit::Kind::kSeconds) {
      parts.push_back("a time of " + long_time_text(static_cast<double>(value)));
    } else {
      parts.push_back("about " + std::to_string(value) + " repetitions of \"" + operation + '"');
    }
  }
  if (parts.empty()) return "";
  return "The workload may have a limit that the search did not reach: " +
         node::separated_by(" or ", parts) +
         ". If an invariant depends on it, scale it down and compare again.";
}

std::string gap_warning(const Workload& workload, const EvidenceGap& gap) {
  const std::string first = '"' + gap.names.front() + '"';
  if (gap.kind == EvidenceGap::Kind::kInvariantNeverFailed)
    return "The invariant " + first +
           " never failed, even against a store that drops, repeats or misreports writes. Check "
           "that it tests what the operations do.";
  if (gap.kind == EvidenceGap::Kind::kLinesNeverRan)
    return "The operation " + first + " never ran " + lines_text(gap.lines) + " of " +
           escape_controls(workload.script_path) +
           ". Add initial data or an operation that reaches this code, or end each line with the "
           "comment -- unreachable.";
  const std::string& prefix = *gap.prefixes.begin();
  if (gap.kind == EvidenceGap::Kind::kNeverHeldData)
    return "The operation " + first + " changes keys under \"" + escape_controls(prefix) +
           "\", but none of them ever existed. Check the prefix, or add initial data.";
  return (gap.names.front() == gap.names.back()
              ? "Two runs of " + first
              : "The operations " + first + " and \"" + gap.names.back() + '"') +
         " never met on a key" + (prefix.empty() ? "" : " under " + escape_controls(prefix)) +
         ". Derive the keys that can be equal from draws of one range.";
}

std::string orders_phrase(const OrderCoverage& orders) {
  const std::string count = std::to_string(orders.orders) + " orders of two operations";
  if (orders.completed == OrderCoverage::Bound::kOneFault)
    return "all " + count + " with up to one fault";
  return "only " + count + ", which did not complete those " +
         (orders.completed == OrderCoverage::Bound::kNoFault ? "with one fault"
                                                             : "without a fault");
}

std::string forced_draws_note(const Counterexample& found) {
  constexpr std::int64_t kUnlikely = 100'000'000;  // values
  std::map<std::pair<std::int64_t, std::int64_t>, const TrialOperation*> drawn;
  for (const TrialOperation& op : found.result.operations) {
    for (const Draw& draw : op.draws) {
      if (draw.high - draw.low + 1 >= kUnlikely &&
          drawn.try_emplace({draw.value, draw.high}, &op).first->second != &op)
        return "The search made two operations draw the same random number. Build a value that "
               "must be unique from op.id.";
    }
  }
  return "";
}

std::string risk_phrase(Risk risk) {
  return std::array{"a partition",    "replication lag", "a crash",    "a client crash",
                    "a client pause", "a clock offset",  "a lost disk"}[std::to_underlying(risk)];
}

std::string missing_guarantees(const Deployment& deployment) {
  using enum ConsistencyLevel;
  const auto [read, write, max_age_ms] = deployment.consistency();
  const bool is_ap = deployment.mode() == Mode::kAp;
  std::string text = is_ap ? "Concurrent writes merge, and no condition holds across nodes."
                           : "Separate requests are not atomic.";
  if (deployment.decides_locally) text += " Two nodes can both grant one lock.";
  if (read == kLocal)
    text += " A read can be stale without limit, and can go back in time on another node.";
  if (read == kSession) text += " A read can miss the writes of other users without limit.";
  if (read == kBounded)
    text += " A read can be stale by " + flag_duration(deployment.staleness) +
            (is_ap ? " plus the clock offset" : "") + ", and is refused in a longer partition.";
  if (read == kQuorum) text += " A read can miss an unfinished write that an earlier read saw.";
  if (write == kLocal) return text + " An unreplicated write is lost with its disk.";
  return text + " The minority side of a partition cannot " +
         (read >= kQuorum ? "read or write." : "write.");
}

std::vector<std::vector<std::string>> tested_rows(const WorkloadReport& report,
                                                  const WorkloadFigures& column) {
  const Coverage& coverage = column.search->coverage;
  const OrderCoverage& orders = column.search->orders;
  std::vector<std::vector<std::string>> rows{
      {"Trials", tested_faults(coverage)},
      {"Orders", "The trials include " + orders_phrase(orders) + ". They cover " +
                     std::to_string(orders.pairs) + (orders.pairs == 1 ? " way" : " ways") +
                     " in which two operations meet. " + std::to_string(orders.skipped) +
                     " equivalent orders were skipped."},
      {"Operations", tested_operations(report.workload, column)}};
  rows.push_back(
      {"Bounds", "A trial repeated an operation up to " +
                     std::to_string(coverage.most_repetitions) + " times, and waited up to " +
                     long_time_text(in_seconds(coverage.longest_wait)) +
                     ". The search follows the limits that it finds in the workload, up to " +
                     std::to_string(kTrialCountMax) + " repetitions and 10 years."});
  if (coverage.races.empty()) rows.push_back({"Races", "No two operations raced for a key."});
  std::vector<std::string> untested;
  for (std::size_t i = 0; i < kRisks.size(); ++i) {
    const auto risk = static_cast<Risk>(i);
    if (coverage.faults[i] == 0 &&
        (!is_client_risk(risk) || report.workload.accepted.contains(risk)))
      untested.push_back(risk_phrase(risk) +
                         (report.workload.accepted.contains(risk) ? " (accepted)" : ""));
  }
  if (coverage.user_moves == 0) untested.emplace_back("a user who changed node");
  if (!untested.empty())
    rows.push_back({"Not tested", "No trial had " + node::separated_by(" or ", untested) + '.'});
  if (coverage.undecided > 0)
    rows.push_back({"Undecided", part_of(coverage.undecided, coverage.trials) +
                                     " trials. The first ended with: " +
                                     escape_controls(coverage.undecided_cause)});
  rows.push_back({"Not guaranteed", missing_guarantees(column.deployment)});
  return rows;
}

ReportTable race_table(const Coverage& coverage) {
  ReportTable table{
      .columns = {"Trials with a race on one key", "partitioned", "at once", "in turn"}};
  for (const auto& [pair, counts] : coverage.races) {
    table.rows.push_back({"  " + coverage.operations[pair.first].type.name + " and " +
                          coverage.operations[pair.second].type.name});
    for (const std::uint64_t count : counts) table.rows.back().push_back(std::to_string(count));
  }
  return table;
}

}  // namespace capstan::lab
