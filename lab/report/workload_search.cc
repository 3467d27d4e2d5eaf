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

std::string listed_nodes(const Side& nodes) {
  std::vector<std::string> names;
  for (const std::uint32_t node : std::set(nodes.begin(), nodes.end()))
    names.push_back(node_name(node));
  return node::listed(names);
}

std::string long_time_text(double seconds) {
  if (seconds >= 2 * 86'400) return formatted("%.0f days", seconds / 86'400);
  if (seconds >= 3600) return formatted("%.1f hours", seconds / 3600);
  return formatted(seconds < 10 ? "%.1f s" : "%.0f s", seconds);
}

std::string failover_text(const TrialOperation& op) {
  if (op.route.size() < 2) return "";
  return " and fails over to " + node_name(op.route[1]) +
         (op.route.back() == op.route[1] ? "" : ", finally to " + node_name(op.route.back()));
}

std::string fault_sentence(const TrialStep& step) {
  using enum TrialStep::Kind;
  const std::string nodes = listed_nodes(step.nodes);
  const bool is_one = step.nodes.size() == 1;
  switch (step.kind) {
    case kCut:
      return "A partition separates " + nodes + " from the other nodes.";
    case kLag:
      return "Messages from " + node_name(step.nodes.front()) + " to " +
             listed_nodes({step.nodes.begin() + 1, step.nodes.end()}) + " take " +
             duration_text(step.time) + " longer.";
    case kKill:
      return nodes + (is_one ? " crashes." : " crash.");
    case kClock:
      return "The clock of " + nodes + " is " + duration_text(std::abs(step.time)) +
             (step.time < 0 ? " behind." : " ahead.");
    case kWipe:
      return nodes + (is_one ? " stops and loses its disk." : " stop and lose their disks.");
    default:
      return "The network heals, and stopped nodes restart.";
  }
}

std::string ending_of(const TrialOperation& op) {
  if (op.end == Operation::kNever) return "unfinished";
  return std::string(op.completion == Completion::kDeclined ? "declined"
                                                            : capstan::to_text(op.outcome)) +
         " after " + duration_text(op.end - op.start);
}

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

}  // namespace

std::vector<StoryStep> trial_story(const SearchTrial& trial, const TrialRecord& result,
                                   const std::vector<OperationType>& types) {
  std::vector<StoryStep> story;
  for (std::size_t i = 0; i < result.step_times.size(); ++i) {
    if (trial[i].kind > TrialStep::Kind::kWait)
      story.push_back({result.step_times[i], fault_sentence(trial[i])});
    if (trial[i].kind == TrialStep::Kind::kWait && trial[i].time > kSimulatedWaitMax)
      story.push_back({result.step_times[i], long_time_text(in_seconds(trial[i].time)) + " pass."});
    const auto count = std::ranges::count(result.operations, i, &TrialOperation::step);
    for (const TrialOperation& op : result.operations) {
      if (op.step != i) continue;
      const Micros pause = trial[i].op.pause;
      const std::string action =
          '"' + types[op.type].name + "\" at " + node_name(op.route.front()) +
          (pause > 0 ? " with " + flag_duration(pause) + " between requests" : "");
      if (op.repetition == 0 || op.repetition + 1 == count || count == 3) {
        story.push_back({op.start,
                         "User " + std::to_string(op.user + 1) + " runs " + action +
                             failover_text(op) + ": " + ending_of(op) + '.',
                         op.transcript});
      } else if (op.repetition == 1) {
        story.push_back(
            {op.start, action + " succeeds " + std::to_string(count - 2) + " more times."});
      }
    }
  }
  std::ranges::stable_sort(story, {}, &StoryStep::at);
  return story;
}

std::vector<StoryStep> counterexample_story(const WorkloadFigures& column) {
  std::vector<OperationType> types;
  for (const OperationCoverage& op : column.search->coverage.operations) types.push_back(op.type);
  return trial_story(column.counterexample()->trial, column.counterexample()->result, types);
}

std::string story_text(const std::vector<StoryStep>& story) {
  std::string text;
  const auto time_of = [](const StoryStep& step) {
    return formatted("%8.3f s  ", in_seconds(step.at));
  };
  for (const StoryStep& step : story) {
    const std::size_t width = time_of(story.back()).size();
    text += std::string(width - time_of(step).size(), ' ') + time_of(step) + step.text + '\n';
    if (step.requests.empty()) continue;
    for (const std::string& line : node::wrap_words(step.requests, 66))
      text += std::string(width + 2, ' ') + line + '\n';
  }
  return text;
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
  return report.replay_command + " --levels " + column.deployment.name() + " --replay " +
         trial_text(column.counterexample()->trial);
}

std::string counterexample_text(const WorkloadReport& report, const WorkloadFigures& column) {
  return plain_paragraph(column.deployment.label() + ' ' +
                         trial_conclusion(column.counterexample()->result) + '.') +
         story_text(counterexample_story(column)) + "To replay it:\n  " +
         replay_command(report, column) + '\n';
}

std::string counterexample_html(const WorkloadReport& report, const WorkloadFigures& column) {
  std::string html = "<div class=\"card\"><ol class=\"story\">";
  for (const StoryStep& step : counterexample_story(column)) {
    html += "<li><span class=\"faint\">" + formatted("%.3f s", in_seconds(step.at)) + "</span> " +
            escaped(step.text) +
            (step.requests.empty() ? "" : "<pre>" + escaped(step.requests) + "</pre>") + "</li>";
  }
  return html + "</ol><p class=\"bad\">" +
         escaped("The run " + trial_conclusion(column.counterexample()->result)) + ".</p>" +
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

std::string risk_phrase(Risk risk) {
  return std::array{"a partition", "replication lag", "a crash", "a clock offset",
                    "a lost disk"}[std::to_underlying(risk)];
}

std::string missing_guarantees(const Deployment& deployment) {
  using enum ConsistencyLevel;
  const auto [read, write, max_age_ms] = deployment.consistency();
  const bool is_ap = deployment.mode() == Mode::kAp;
  std::string text = is_ap ? "Concurrent writes merge, and no condition holds across nodes."
                           : "Separate requests are not atomic.";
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
  std::vector<std::vector<std::string>> rows{
      {"Trials", tested_faults(coverage)},
      {"Operations", tested_operations(report.workload, column)}};
  rows.push_back(
      {"Bounds", "A trial repeated an operation up to " +
                     std::to_string(coverage.most_repetitions) + " times, and waited up to " +
                     long_time_text(in_seconds(coverage.longest_wait)) +
                     ". The search follows the limits that it finds in the workload, up to " +
                     std::to_string(kTrialCountMax) + " repetitions and 10 years."});
  if (coverage.races.empty()) rows.push_back({"Races", "No two operations conflicted on a key."});
  std::vector<std::string> untested;
  for (std::size_t i = 0; i < kRisks.size(); ++i) {
    const auto risk = static_cast<Risk>(i);
    if (coverage.faults[i] == 0)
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
