#include "lab/commands/compare_search.h"

#include <algorithm>
#include <chrono>
#include <string>
#include <utility>
#include <vector>

#include "core/util/trace.h"
#include "lab/report/workload_decision.h"
#include "lab/report/workload_report.h"
#include "lab/search/trial_executor.h"
#include "node/config/output.h"

namespace capstan::lab {
namespace {

std::optional<RunFailure> search_column(const WorkloadReport& report, WorkloadFigures& column,
                                        SearchOptions options, std::FILE* story) {
  using Clock = std::chrono::steady_clock;
  const std::string label = column.deployment.label();
  if (!options.only_known) node::write_text(story, "searching  " + label + '\n');
  auto last = Clock::now();
  const auto show = [&](const std::string& done) {
    if (Clock::now() - last < std::chrono::seconds(3)) return;
    last = Clock::now();
    node::write_text(stderr, "           " + done + '\n');
  };
  options.on_order = [&](std::uint64_t done) { show(std::to_string(done) + " orders"); };
  options.on_progress = [&](std::uint32_t done, std::uint32_t total) {
    show(part_of(done, total) + " trials");
  };
  for (const WorkloadFigures& other : report.columns) {
    if (other.search) options.evidence.absorb(other.search->evidence);
    for (const InvariantResult& one : other.invariants) {
      if (one.violations.operations > 0) options.evidence.add_violation(one.invariant.name);
    }
  }
  auto found = search_level(report.workload, report.plan, column.deployment, options);
  if (!found) {
    found.error().message.insert(0, "the search at " + label + ": ");
    return found.error();
  }
  if (found->counterexample &&
      found->counterexample->result.kind == TrialRecord::Kind::kUnsupported) {
    column.unsupported = found->counterexample->result.message;
    column.refused_commands = found->counterexample->result.refused_commands;
  }
  column.lost_is_lower_bound |=
      !report.workload.script.empty() && found->coverage.has_uncounted_writes;
  if (!column.search || found->counterexample || found->is_complete)
    column.search = *std::move(found);
  return std::nullopt;
}

}  // namespace

std::optional<RunFailure> search_levels(const CompareSettings& settings, WorkloadReport& report,
                                        std::FILE* story) {
  if (settings.trials == 0U || !obstacle_to_answer(report).empty()) return std::nullopt;
  set_trace_level(Level::kOff);
  report.replay_command = settings.replay_command;
  const std::vector<std::size_t> order = cheapest_first(report);
  std::vector<SearchTrial> known;
  std::vector<std::ptrdiff_t> met(order.size());  // by column: the known trials that it has run
  for (bool has_searched = true; std::exchange(has_searched, false);) {
    bool has_answer = false;
    for (const std::size_t index : order) {
      WorkloadFigures& column = report.columns[index];
      if (!column.unsupported.empty() || column.counterexample() != nullptr) continue;
      const SearchOptions options{
          .trials = settings.trials,
          .known = {known.begin() + met[index], known.end()},
          .only_known = has_answer || (column.search && column.search->is_complete)};
      if (!options.only_known || (!options.known.empty() && !(has_answer && column.search))) {
        if (auto failure = search_column(report, column, options, story)) return failure;
        has_searched = true;
        met[index] = std::ssize(known);
      }
      const Counterexample* found = column.counterexample();
      if (found != nullptr && std::ranges::count(known, trial_text(found->trial), trial_text) == 0)
        known.push_back(found->trial);
      has_answer = has_answer || !column.is_broken();
    }
  }
  return std::nullopt;
}

int replay_trial(const node::Invocation& call, const CompareSettings& settings,
                 const SearchTrial& trial) {
  const auto& [plan, workload] = settings.experiments.front();
  std::vector<ReplayedTrial> replays;
  std::string text;
  Verdict verdict = Verdict::kYes;
  for (const Deployment& deployment : settings.deployments) {
    TrialExecutor executor(*workload, plan, deployment);
    const std::optional<RunFailure>& failure = executor.failure();
    if (failure && failure->is_usage_error) return call.fail(failure->message);
    if (const Status valid = executor.space().check(trial); !valid)
      return call.fail("--replay: " + valid.error().context);
    const TrialRecord result = executor.run(trial);
    if (failure) return call.fail("could not run: " + failure->message, node::kExitUnknown);
    if (result.kind == TrialRecord::Kind::kUndecided) verdict = Verdict::kUnknown;
    replays.push_back({deployment, result, trial_story(trial, result, executor.space().types)});
    text += (text.empty() ? "" : "\n") +
            plain_paragraph(deployment.label() + ' ' + trial_conclusion(result) + '.') +
            story_text(replays.back().story);
  }
  node::write_text(stdout, settings.json ? replayed_trials_json(replays) : text);
  return exit_code(verdict);
}

}  // namespace capstan::lab
