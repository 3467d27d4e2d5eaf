#include "lab/program/program_answer.h"

#include <algorithm>
#include <utility>

#include "lab/report/formatted.h"
#include "lab/report/workload_search.h"

namespace capstan::lab {
namespace {

std::string counted_noun(std::uint64_t count, const std::string& noun) {
  return std::to_string(count) + ' ' + noun + (count == 1 ? "" : "s");
}

std::string condition_phrase(const TrialFigures& figures) {
  return std::array{"on a healthy cluster", "with replication lag", "during a partition",
                    "across a heal"}[std::to_underlying(figures.trial.condition)];
}

std::string rejection_text(const TrialFigures& figures) {
  const std::string text = figures.result == TrialResult::kRefused
                               ? "refuses a command"
                               : std::string(kTrialResults[std::to_underlying(figures.result)]) +
                                     ' ' + condition_phrase(figures);
  if (figures.keys.empty()) return text + "; only the program's output shows the cause";
  const KeyAnomalies& key = figures.keys.front();
  return text + ": " + key.example + (key.key == kNoKey ? "" : " (key " + key.key + ')');
}

std::string no_choice_text(const ProgramComparison& comparison) {
  const ProgramRun& healthy = comparison.baseline().run;
  const std::string address =
      healthy.connections > 0
          ? ""
          : " It must use the address in REDIS_URL, ETCD_ENDPOINTS or CAPSTAN_ENDPOINTS, or the "
            "port of --program-port.";
  const TrialFigures* failed = comparison.levels.front().counterexample();
  if (failed == nullptr) {
    return std::string("These runs give no answer, because the program ") +
           (healthy.connections == 0 ? "never connected." : "used no key.") + address;
  }
  if (failed->result == TrialResult::kUnavailable)
    return "These runs give no answer, because CP was unavailable without a partition.";
  const std::string ending = failed->run.exit_code
                                 ? "exited with code " + std::to_string(*failed->run.exit_code)
                                 : "exceeded --program-timeout";
  if (failed == &comparison.baseline()) {
    return "The program must first pass on a healthy CP cluster, but it " + ending +
           (address.empty() ? "." : " and never connected.") + address;
  }
  return "The program fails even at CP: it " + ending + ' ' + condition_phrase(*failed) +
         ". No level can correct that. Look for a race in the program, or for state that it keeps "
         "between runs. If it cannot wait " +
         duration_text(2 * comparison.options.rtt) + " for a reply, lower --rtt.";
}

std::string choice_text(const ProgramComparison& comparison, const ProgramLevel& level) {
  const std::string label = level.deployment.label();
  if (comparison.verdict() == Verdict::kUnknown) {
    return "The program passed at " + label + ". These runs are no evidence for a weaker level, " +
           (comparison.baseline().writes == 0
                ? "because it wrote nothing."
                : "because it reached only one node. Give each simulated user its own connection.");
  }
  const auto outages = static_cast<std::uint64_t>(
      std::ranges::count(level.runs, TrialResult::kUnavailable, &TrialFigures::result));
  const std::string runs = std::to_string(level.runs.size());
  return label + " is the cheapest level at which the program stayed correct. " +
         (outages == 0 ? "It passed all " + runs + " runs."
                       : "It passed " + part_of(level.runs.size() - outages, level.runs.size()) +
                             " runs, and failed in " + std::to_string(outages) +
                             " because an isolated node was unavailable.");
}

std::vector<std::string> choice_warnings(const ProgramLevel& level) {
  std::vector<std::string> warnings;
  const auto warn_if = [&](const auto& holds, const std::string& text) {
    if (std::ranges::any_of(level.runs, holds)) warnings.push_back(text);
  };
  if (level.deployment.level == ComparedLevel::kCp) return warnings;
  const std::string label = level.deployment.label();
  if (std::ranges::all_of(level.runs, [](const auto& one) { return one.shared_keys == 0; })) {
    warnings.emplace_back(
        "No key was written at one node and used at another. The answer holds only if the "
        "application's connections share no keys either.");
  }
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
                     counted_noun(healthy.run.connections, "connection") + ", reached " +
                     part_of(healthy.nodes.size(), options.plan.nodes) + " nodes and shared " +
                     counted_noun(healthy.shared_keys, "key") + " between them."};
  if (!comparison.choice) return {traffic};
  const std::string node = node_name(kAffectedNode);
  return {traffic,
          {"Lag", "A round trip took " + duration_text(options.rtt) + " to " + node +
                      " and a tenth of that elsewhere (--rtt)."},
          {"Partition", node + " was isolated for up to " + duration_text(options.partition) +
                            " (--program-partition)."},
          {"Not tested",
           "The runs had no crash, lost disk or clock offset, and only the races that the program "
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
  layout.commands = {"capstan serve " + level.deployment.flags()};
  layout.warnings = choice_warnings(level);
  return layout;
}

std::string level_note(const ProgramLevel& level) {
  if (const TrialFigures* failed = level.counterexample()) return rejection_text(*failed);
  if (level.shares_failure_of)
    return "allows the stale reads that broke " + level.shares_failure_of->label() +
           "; an outage ended its own runs first";
  const auto passed = static_cast<std::uint64_t>(
      std::ranges::count(level.runs, TrialResult::kPassed, &TrialFigures::result));
  return "passed " + part_of(passed, level.runs.size()) + " runs" +
         (passed < level.runs.size() ? "; unavailable in the others" : "") +
         (level.has_evidence() || level.deployment.level == ComparedLevel::kCp ? ""
                                                                               : "; no evidence");
}

std::string trial_title(const TrialFigures& figures) {
  const auto& [condition, placement, alone] = figures.trial;
  const ProgramRun& run = figures.run;
  return run.record.deployment.label() + ", " +
         std::string(kConditions[std::to_underlying(condition)]) +
         (placement == 0 ? "" : ", placement " + std::to_string(placement)) +
         (alone ? ", connection " + std::to_string(*alone + 1) + " alone" : "") + ": " +
         std::string(kTrialResults[std::to_underlying(figures.result)]) +
         (run.exit_code.value_or(0) == 0 ? "" : ", exit code " + std::to_string(*run.exit_code)) +
         " after " + duration_text(run.record.load_end);
}

}  // namespace capstan::lab
