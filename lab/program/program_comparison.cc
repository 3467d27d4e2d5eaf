#include "lab/program/program_comparison.h"

#include <algorithm>
#include <span>
#include <tuple>
#include <utility>

#include "core/util/check.h"

namespace capstan::lab {
namespace {

// Measured latency would let noise change the answer, so the waits for peers rank the levels.
auto level_cost(const Deployment& deployment) {
  const Consistency levels = deployment.consistency();
  return std::tuple(waits_for_peers(levels.read), waits_for_peers(levels.write),
                    deployment.mode() == Mode::kCp, levels.read);
}

bool is_unplanned_outage(const TrialFigures& figures) {
  return figures.result == TrialResult::kUnavailable && figures.run.record.faults.empty();
}

ProgramOptions scaled_to(const TrialFigures& healthy, ProgramOptions options) {
  constexpr Micros kLagBudget = 20 * kSecond, kStep = 20 * kMillisecond;
  // A request takes up to two round trips.
  const Micros round_trips = 2 * std::max<Micros>(static_cast<Micros>(healthy.sequential), 1);
  if (options.rtt == 0)
    options.rtt = std::clamp(kLagBudget / round_trips / kStep * kStep, kStep, 300 * kMillisecond);
  if (options.partition == 0) options.partition = healthy.run.active * 3 / 2 + kSecond;
  if (options.timeout == 0) {
    options.timeout = 30 * kSecond + options.partition +
                      5 * (healthy.run.record.load_end + round_trips * options.rtt);
  }
  options.messages = healthy.run.messages;
  return options;
}

class LevelSearch {
 public:
  LevelSearch(ProgramComparison& comparison, const TrialRunner& run,
              const std::function<void(const TrialFigures&)>& on_result)
      : comparison_(comparison), cp_(comparison.levels.front()), run_(run), on_result_(on_result) {}

  std::optional<RunFailure> search() {
    const ProgramOptions given = comparison_.options;
    if (given.timeout == 0) comparison_.options.timeout = 600 * kSecond;
    attempt(cp_, {});
    if (failure_ || cp_.counterexample() != nullptr || cp_.runs[0].requests == 0) return failure_;
    comparison_.options = scaled_to(comparison_.baseline(), given);
    for (ProgramLevel& level : comparison_.levels) {
      for (const Condition condition : kFaultConditions) {
        attempt(level, {condition});
        if (failure_ || cp_.counterexample() != nullptr) return failure_;
        if (level.runs.back().result > TrialResult::kUnavailable &&
            level.runs.back().result != TrialResult::kWrong)
          break;  // another refusal or timeout would add nothing
      }
    }
    for (std::size_t i = comparison_.levels.size(); i-- > 0 && !comparison_.choice;) {
      ProgramLevel& level = comparison_.levels[i];
      vary_placement(level);
      if (!level.is_ruled_out()) find_hidden_failure(i);
      if (!level.is_ruled_out() && level.has_evidence()) comparison_.choice = i;
    }
    return failure_;
  }

 private:
  void vary_placement(ProgramLevel& level) {
    const std::uint32_t nodes = comparison_.options.plan.nodes;
    std::uint64_t connections = comparison_.baseline().run.connections;
    for (const TrialFigures& one : level.runs) {
      if (one.total.outages() == 0) connections = std::max(connections, one.run.connections);
    }
    if (connections < 2) return;
    for (const Condition condition : kFaultConditions) {
      // An isolated node serves nothing at such a level.
      if (condition != Condition::kLag && waits_for_peers(level.deployment.consistency().read))
        return;
      // Many programs check their result on the first or the last connection. A writer on the same
      // node would bring that node up to date, or fail before the check.
      for (const std::uint64_t alone :
           {comparison_.baseline().run.connections - 1, std::uint64_t{0}}) {
        if (failure_ || level.counterexample() != nullptr) return;
        if (connections > nodes && condition != Condition::kHeal)
          attempt(level, {.condition = condition, .alone = alone});
      }
      std::uint32_t rounds = connections > nodes ? 2 : 1;
      // A later partition can reach the stale reads that an early outage hides.
      if (condition == Condition::kHeal) rounds = had_outage(level, Condition::kPartition) ? 3 : 1;
      for (std::uint32_t placement = 1; placement < rounds * nodes; ++placement) {
        if (failure_ || level.counterexample() != nullptr) return;
        attempt(level, {condition, placement});
      }
    }
  }

  static bool had_outage(const ProgramLevel& level, Condition condition) {
    const TrialFigures* worst = level.worst(condition);
    return worst != nullptr && worst->result == TrialResult::kUnavailable;
  }

  void find_hidden_failure(std::size_t index) {
    ProgramLevel& level = comparison_.levels[index];
    const ConsistencyLevel reads = level.deployment.consistency().read;
    if (waits_for_peers(reads) || reads == ConsistencyLevel::kBounded) return;
    for (const ProgramLevel& cheaper : std::span(comparison_.levels).subspan(index + 1)) {
      const TrialFigures* failed = cheaper.counterexample();
      if (failed != nullptr && failed->result == TrialResult::kWrong &&
          failed->total.of(Anomaly::kStaleRead) > 0 && had_outage(level, failed->trial.condition))
        level.shares_failure_of = cheaper.deployment;
    }
  }

  // Repeats a run once if it met an outage without a partition, which a busy machine can cause.
  void attempt(ProgramLevel& level, Trial trial) {
    for (const bool is_last : {false, true}) {
      auto figures = run_(comparison_.options, level.deployment, trial);
      if (!figures) {
        failure_ = figures.error();
        return;
      }
      figures->result = judge_trial(*figures, tolerates_outages());
      on_result_(*figures);
      if (is_last || !is_unplanned_outage(*figures))
        return level.runs.push_back(*std::move(figures));
    }
  }

  bool tolerates_outages() const {
    const auto passed = [](const TrialFigures& one) { return one.result == TrialResult::kPassed; };
    return std::ranges::all_of(cp_.runs, passed) &&
           std::ranges::any_of(cp_.runs, [](const auto& one) { return one.total.outages() > 0; });
  }

  ProgramComparison& comparison_;
  ProgramLevel& cp_;
  const TrialRunner& run_;
  const std::function<void(const TrialFigures&)>& on_result_;
  std::optional<RunFailure> failure_;
};

}  // namespace

const TrialFigures* ProgramLevel::counterexample() const {
  const auto found = std::ranges::find_if(runs, [](const TrialFigures& one) {
    return one.result > TrialResult::kUnavailable || is_unplanned_outage(one);
  });
  return found == runs.end() ? nullptr : &*found;
}

bool ProgramLevel::has_evidence() const {
  return std::ranges::any_of(runs, [&](const TrialFigures& one) {
    if (deployment.level == ComparedLevel::kCp) return one.requests > 0;
    // A single connection that moves after an outage does not test a weak level.
    if (one.trial.condition != Condition::kLag) return false;
    return one.result == TrialResult::kPassed && one.nodes.size() > 1 && one.writes > 0;
  });
}

const TrialFigures* ProgramLevel::worst(Condition condition) const {
  const TrialFigures* found = nullptr;
  for (const TrialFigures& one : runs) {
    if (one.trial.condition == condition && (found == nullptr || one.result > found->result))
      found = &one;
  }
  return found;
}

Verdict ProgramComparison::verdict() const {
  if (const TrialFigures* failed = levels.front().counterexample())
    return is_unplanned_outage(*failed) ? Verdict::kUnknown : Verdict::kNo;
  if (!choice) return Verdict::kUnknown;
  for (std::size_t i = *choice + 1; i < levels.size(); ++i) {
    if (!levels[i].is_ruled_out()) return Verdict::kUnknown;
  }
  return Verdict::kYes;
}

std::expected<ProgramComparison, RunFailure> compare_program_levels(
    const ProgramOptions& options, std::vector<Deployment> deployments, const TrialRunner& run,
    const std::function<void(const TrialFigures&)>& on_result) {
  std::ranges::stable_sort(deployments, std::greater(), level_cost);
  CAPSTAN_ASSERT(deployments.at(0).level == ComparedLevel::kCp);
  ProgramComparison comparison{options};
  for (const Deployment& deployment : deployments) comparison.levels.push_back({deployment});
  if (auto failure = LevelSearch(comparison, run, on_result).search())
    return std::unexpected(*std::move(failure));
  CAPSTAN_ASSERT(!comparison.choice || comparison.levels.front().counterexample() == nullptr);
  return comparison;
}

}  // namespace capstan::lab
