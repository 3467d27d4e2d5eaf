#include "lab/program/program_answer.h"

#include <algorithm>
#include <ranges>
#include <span>
#include <utility>

#include "core/util/escape.h"
#include "lab/program/test_verdicts.h"
#include "lab/report/formatted.h"
#include "lab/report/workload_search.h"
#include "node/config/terminal.h"

namespace capstan::lab {
namespace {

std::string rejection_text(const TrialFigures& figures) {
  const TestFigures* test = failed_test(figures);
  const std::optional<Explanation>& cause =
      test != nullptr && test->cause ? test->cause : figures.cause;
  return failure_phrase(figures.result, figures.trial.condition) +
         (test == nullptr || (cause && !test->cause) ? "" : " in \"" + test->test.name + '"') +
         (cause ? ": " + cause->sentence() : "; only the program's output shows the cause");
}

std::string report_warning(const ProgramRun& run) {
  return "A JUnit report was ignored. " + escape_controls(run.report_problem) + '.';
}

std::string no_choice_text(const ProgramComparison& comparison) {
  const ProgramRun& healthy = comparison.baseline().run;
  const std::string address =
      healthy.traffic.connections > 0
          ? ""
          : " It must use the address in REDIS_URL, ETCD_ENDPOINTS or CAPSTAN_ENDPOINTS, or the "
            "port of --program-port.";
  const TrialFigures* failed = comparison.levels.front().counterexample();
  if (failed == nullptr) {
    return std::string("These runs give no answer, because the program ") +
           (healthy.traffic.connections == 0 ? "never connected." : "used no key.") + address;
  }
  if (failed->result == TrialResult::kUnavailable)
    return "These runs give no answer, because CP was unavailable without a partition.";
  const std::optional<int> code = failed->run.exit_code;
  const std::string ending = !code       ? "exceeded --program-timeout"
                             : code == 0 ? "reported a failed test"
                                         : "exited with code " + std::to_string(*code);
  if (failed == &comparison.baseline()) {
    return "The program must first pass on a healthy CP cluster, but it " + ending +
           (address.empty() ? "." : " and never connected.") + address +
           (healthy.report_problem.empty() ? "" : ' ' + report_warning(healthy));
  }
  return "The program fails even at CP: it " + ending + ' ' +
         condition_phrase(failed->trial.condition) +
         ". No level can correct that. Look for a race in the program, or for state that it keeps "
         "between runs. If it cannot wait " +
         duration_text(2 * comparison.options.rtt) + " for a reply, lower --rtt.";
}

std::string no_evidence_text(const ProgramComparison& comparison, const ProgramLevel& unproven) {
  const TrialFigures& healthy = comparison.baseline();
  const std::string start = "The program passed at " + unproven.deployment.label() +
                            ", but that is no evidence for a level below " +
                            comparison.levels[*comparison.choice].deployment.label() + ". ";
  if (healthy.writes == 0) return start + "It wrote nothing.";
  return start + (healthy.nodes.size() == 1 ? "Its own connections reached only one node. " : "") +
         "No two connections raced for a key, and sequential requests say nothing about races. "
         "Let several simulated users work at once, each on its own connection.";
}

std::string choice_text(const ProgramComparison& comparison, const ProgramLevel& level) {
  if (const ProgramLevel* unproven = comparison.unproven_level())
    return no_evidence_text(comparison, *unproven);
  std::vector<std::string> passed;
  for (const ProgramLevel& other : std::span(comparison.levels).subspan(*comparison.choice + 1)) {
    if (!other.is_ruled_out()) passed.push_back(other.deployment.label());
  }
  const std::string label = level.deployment.label();
  const auto outages = static_cast<std::uint64_t>(
      std::ranges::count(level.runs, TrialResult::kUnavailable, &TrialFigures::result));
  const std::string runs = std::to_string(level.runs.size());
  return (passed.empty()
              ? label + " is the cheapest level at which the program stayed correct. "
              : label + " is the best level for the program. " + node::listed(passed) +
                    " also stayed correct, but " + (passed.size() == 1 ? "was" : "were") +
                    " not measurably faster or more available than CP. ") +
         (outages == 0
              ? label + " passed all " + runs + " runs."
              : label + " passed " + part_of(level.runs.size() - outages, level.runs.size()) +
                    " runs, and failed in " + std::to_string(outages) +
                    " because a node was unavailable.");
}

std::string prefix_list(const std::set<std::string>& prefixes) {
  constexpr std::size_t kShownMax = 8;
  std::vector<std::string> names;
  for (const std::string& prefix : prefixes | std::views::take(kShownMax))
    names.push_back('"' + prefix + '"');
  if (prefixes.size() > kShownMax)
    names.push_back(std::to_string(prefixes.size() - kShownMax) + " more");
  return node::listed(names);
}

// What the runs did not exercise.
std::vector<std::string> gap_warnings(const ProgramComparison& comparison,
                                      const ProgramLevel& level) {
  std::vector<std::string> warnings;
  const std::set<std::string> unraced = comparison.unraced_prefixes(level);
  if (comparison.raced_prefixes(level).empty()) {
    if (comparison.unproven_level() == nullptr)
      warnings.emplace_back(
          "The program's requests were sequential. They are no evidence about races, so there is "
          "no deploy command.");
  } else if (level.deployment.level != ComparedLevel::kCp && !unraced.empty()) {
    warnings.push_back("No two connections raced for the written keys that begin with " +
                       prefix_list(unraced) +
                       ". The answer does not cover them, so there is no deploy command.");
  }
  const TrialFigures& healthy = comparison.baseline();
  if (healthy.redis_commands > 0 && !comparison.has_moves()) {
    warnings.emplace_back(
        "The program failed at CP when its connections moved between nodes, so the other levels "
        "had no such run. If it cannot wait for the lagging node, lower --rtt.");
  }
  if (const auto count =
          std::ranges::count_if(test_verdicts(comparison),
                                [](const TestVerdict& one) { return one.left_out.has_value(); })) {
    warnings.push_back("The answer leaves out " +
                       counted_noun(static_cast<std::uint64_t>(count), "test") +
                       " that failed at CP or only by timing.");
  }
  if (!healthy.run.report_problem.empty()) warnings.push_back(report_warning(healthy.run));
  return warnings;
}

std::vector<std::string> choice_warnings(const ProgramComparison& comparison,
                                         const ProgramLevel& level) {
  std::vector<std::string> warnings = gap_warnings(comparison, level);
  const auto warn_if = [&](const auto& holds, const std::string& text) {
    if (std::ranges::any_of(level.runs, holds)) warnings.push_back(text);
  };
  if (level.deployment.level == ComparedLevel::kCp) return warnings;
  const std::string label = level.deployment.label();
  warn_if([](const auto& one) { return one.total.of(Anomaly::kLostWrite) > 0; },
          label + " discarded concurrent writes. Check that the application can lose them.");
  warn_if(
      [](const auto& one) {
        return one.result == TrialResult::kUnavailable && one.total.of(Anomaly::kStaleRead) > 0;
      },
      "An unavailable run at " + label +
          " also had stale reads. Its output shows which of the two made the program fail.");
  warn_if([](const auto& one) { return !one.run.history.is_complete; },
          "The nodes could not record every request, so the counts are lower bounds.");
  return warnings;
}

std::vector<std::vector<std::string>> program_coverage(const ProgramComparison& comparison) {
  const TrialFigures& healthy = comparison.baseline();
  const ProgramOptions& options = comparison.options;
  const std::vector<std::string> traffic{
      "Traffic", "The healthy run sent " + counted_noun(healthy.requests, "request") + " on " +
                     counted_noun(healthy.run.traffic.connections, "connection") + ", reached " +
                     part_of(healthy.nodes.size(), options.plan.nodes) + " nodes and shared " +
                     counted_noun(healthy.shared_keys, "key") + " between them."};
  if (!comparison.choice) return {traffic};
  const std::string node = node_name(kAffectedNode);
  return {traffic,
          {"Lag", "A round trip took " + duration_text(options.rtt) + " to " + node +
                      " and a tenth of that elsewhere (--rtt)."},
          {"Partition", node + " was isolated for up to " + duration_text(options.partition) +
                            " (--program-partition)."},
          {"Move", comparison.has_moves()
                       ? "With lag, each Redis request went to a node that had not taken the last "
                         "write of its keys."
                       : "No connection moved between nodes."},
          {"Kill", "All connections used " + node_name(kLeaderNode) +
                       " until it was killed, and then " + node + '.'},
          {"Not tested",
           "The runs had no lost disk or clock offset, and only the races that the program "
           "produces."},
          {"Not guaranteed", missing_guarantees(comparison.levels[*comparison.choice].deployment)}};
}

}  // namespace

AnswerLayout program_answer(const ProgramComparison& comparison) {
  const ProgramLevel& level = comparison.levels[comparison.choice.value_or(0)];
  AnswerLayout layout{
      .answer = comparison.choice ? choice_text(comparison, level) : no_choice_text(comparison),
      .tested_level = level.deployment.label(),
      .tested = program_coverage(comparison)};
  if (!comparison.choice) return layout;
  const bool is_covered =
      level.deployment.level == ComparedLevel::kCp || comparison.unraced_prefixes(level).empty();
  if (comparison.verdict() == Verdict::kYes && !comparison.raced_prefixes(level).empty() &&
      is_covered)
    layout.commands = {"capstan serve " + level.deployment.flags()};
  layout.warnings = choice_warnings(comparison, level);
  return layout;
}

std::string level_note(const ProgramComparison& comparison, const ProgramLevel& level) {
  if (const TrialFigures* failed = level.counterexample()) return rejection_text(*failed);
  if (level.shares_failure_of)
    return "allows the stale reads that broke " + level.shares_failure_of->label() +
           "; an outage ended its own runs first";
  const auto outages = static_cast<std::uint64_t>(
      std::ranges::count(level.runs, TrialResult::kUnavailable, &TrialFigures::result));
  const bool is_cp = level.deployment.level == ComparedLevel::kCp;
  return "passed " + part_of(level.runs.size() - outages, level.runs.size()) + " runs" +
         (outages > 0 ? "; unavailable in the others" : "") +
         (is_cp || comparison.gains_over_cp(level) ? "" : "; no faster or more available than CP") +
         (comparison.has_evidence(level) ? "" : "; no evidence about races");
}

const TestFigures* failed_test(const TrialFigures& figures) {
  const TestFigures* found = nullptr;
  for (const TestFigures& one : figures.tests) {
    if (one.result != figures.result || one.is_left_out || one.result == TrialResult::kPassed)
      continue;
    if (one.cause && one.test.outcome == TestCase::Outcome::kFailed) return &one;
    if (found == nullptr) found = &one;
  }
  return found;
}

std::string counted_noun(std::uint64_t count, const std::string& noun) {
  return std::to_string(count) + ' ' + noun + (count == 1 ? "" : "s");
}

std::string condition_phrase(Condition condition) {
  return std::array{"on a healthy cluster", "with replication lag",    "during a partition",
                    "across a heal",        "when a connection moves", "after a crash",
                    "even on one node"}[std::to_underlying(condition)];
}

std::string failure_phrase(TrialResult result, Condition condition) {
  if (result == TrialResult::kRefused) return "refuses a command";
  return std::string(kTrialResults[std::to_underlying(result)]) + ' ' + condition_phrase(condition);
}

std::string trial_title(const TrialFigures& figures) {
  const auto& [condition, placement, alone] = figures.trial;
  const ProgramRun& run = figures.run;
  const auto failures =
      static_cast<std::uint64_t>(std::ranges::count_if(figures.tests, [](const TestFigures& one) {
        return one.test.outcome == TestCase::Outcome::kFailed;
      }));
  return run.record.deployment.label() + ", " +
         std::string(kConditions[std::to_underlying(condition)]) +
         (placement == 0 ? "" : ", placement " + std::to_string(placement)) +
         (alone ? ", connection " + std::to_string(*alone + 1) + " alone" : "") + ": " +
         std::string(kTrialResults[std::to_underlying(figures.result)]) +
         (failures > 0 ? ", " + part_of(failures, figures.tests.size()) + " tests failed"
          : run.exit_code.value_or(0) == 0 ? ""
                                           : ", exit code " + std::to_string(*run.exit_code)) +
         " after " + duration_text(run.record.load_end);
}

}  // namespace capstan::lab
