#include "lab/program/program_answer.h"

#include <algorithm>
#include <utility>

#include "lab/report/formatted.h"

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
  std::string text = figures.run.record.deployment.label();
  if (figures.result == TrialResult::kRefused) {
    text += " refuses a command.";
  } else {
    text += ": " + std::string(kTrialResults[std::to_underlying(figures.result)]) + ' ' +
            condition_phrase(figures) + '.';
  }
  if (figures.keys.empty())
    return text + " The recorded requests show no cause; see the program's output.";
  return text + " Example, key " + figures.keys[0].key + ": " + figures.keys[0].example + '.';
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

std::string tested_text(const ProgramComparison& comparison) {
  const TrialFigures& healthy = comparison.baseline();
  const ProgramOptions& options = comparison.options;
  std::string text = "The healthy run sent " + counted_noun(healthy.requests, "request") + " on " +
                     counted_noun(healthy.run.connections, "connection") + ", reached " +
                     part_of(healthy.nodes.size(), options.plan.nodes) + " nodes and shared " +
                     counted_noun(healthy.shared_keys, "key") + " between them.";
  if (!comparison.choice) return text;
  text += " With lag, a round trip took " + duration_text(options.rtt) + " to " +
          node_name(kAffectedNode) +
          " and a tenth of that elsewhere (--rtt). A partition isolated " +
          node_name(kAffectedNode) + " for up to " + duration_text(options.partition) +
          " (--program-partition). The runs had no crash, lost disk or clock offset, and only the "
          "races that the program produces.";
  const Deployment& chosen = comparison.levels[*comparison.choice].deployment;
  if (!waits_for_peers(chosen.consistency().read))
    text += " At " + chosen.label() + ", a read can be stale.";
  if (chosen.mode() == Mode::kAp) text += " AP mode does not order concurrent writes.";
  if (!waits_for_peers(chosen.consistency().write))
    text += " A lost disk can lose acknowledged writes.";
  return text;
}

}  // namespace

ProgramAnswer program_answer(const ProgramComparison& comparison) {
  ProgramAnswer answer{.tested = tested_text(comparison)};
  if (!comparison.choice) {
    answer.text = no_choice_text(comparison);
    return answer;
  }
  const ProgramLevel& chosen = comparison.levels[*comparison.choice];
  answer.text = choice_text(comparison, chosen);
  answer.commands = {"capstan serve " + chosen.deployment.flags()};
  answer.warnings = choice_warnings(chosen);
  for (const ProgramLevel& level : comparison.levels) {
    if (const TrialFigures* failed = level.counterexample())
      answer.reasons.push_back(rejection_text(*failed));
    if (level.shares_failure_of) {
      answer.reasons.push_back(level.deployment.label() + " allows the stale reads that broke " +
                               level.shares_failure_of->label() +
                               ". An outage ended its own runs first.");
    }
  }
  return answer;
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
