#include "lab/program/program_comparison.h"

#include <algorithm>
#include <span>
#include <tuple>
#include <utility>

#include "core/util/check.h"
#include "lab/program/test_timeline.h"
#include "lab/program/test_verdicts.h"
#include "lab/program/trial_judge.h"

namespace capstan::lab {
namespace {

// Measured latency would let noise change the answer, so the waits for peers rank the levels.
auto level_cost(const Deployment& deployment) {
  const Consistency levels = deployment.consistency();
  return std::tuple(waits_for_peers(levels.read), waits_for_peers(levels.write),
                    deployment.mode() == Mode::kCp, levels.read, deployment.decides_locally);
}

bool is_unplanned_outage(const TrialFigures& figures) {
  return figures.result == TrialResult::kUnavailable && figures.run.record.faults.empty();
}

ProgramOptions scaled_to(const TrialFigures& healthy, ProgramOptions options) {
  constexpr Micros kLagBudget = 20 * kSecond, kStep = 20 * kMillisecond;
  // A request takes up to two round trips.
  const Micros round_trips = 2 * std::max<Micros>(static_cast<Micros>(healthy.sequential), 1);
  const bool derives_rtt = options.rtt == 0;
  if (derives_rtt)
    options.rtt = std::clamp(kLagBudget / round_trips / kStep * kStep, kStep, 300 * kMillisecond);
  // A local read does not wait for the lag, so a long program can afford more of it.
  options.move_rtt = derives_rtt ? std::max(options.rtt, 100 * kMillisecond) : options.rtt;
  options.messages = healthy.run.traffic.messages;
  options.kill_message = healthy.middle_write;
  const auto messages = std::max<Micros>(static_cast<Micros>(options.messages), 1);
  std::vector<TestCase> tests;
  for (const TestFigures& one : healthy.tests) {
    tests.push_back(one.test);
    options.test_order.push_back(one.test.id);
  }
  if (tests.size() > 1) {
    const Micros margin = std::clamp(2 * kSecond / messages, kMillisecond, 4 * kMillisecond);
    options.pace = std::min(duration_resolution(tests) + margin, kLagBudget / messages);
  }
  const Micros paced = messages * (options.pace + (options.pace > 0 ? kMillisecond : 0));
  if (options.partition == 0) options.partition = (healthy.run.active + paced) * 3 / 2 + kSecond;
  if (options.timeout == 0) {
    options.timeout = 30 * kSecond + options.partition +
                      5 * (healthy.run.record.load_end + paced + round_trips * options.rtt);
  }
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
    const ProgramRun& healthy = comparison_.baseline().run;
    if (!given.junit.empty() && !healthy.report_problem.empty())
      return RunFailure{.message = "--program-junit: " + healthy.report_problem,
                        .is_usage_error = true};
    comparison_.options = scaled_to(comparison_.baseline(), given);
    run_conditions(0);
    for (std::size_t i = comparison_.levels.size(); i-- > 1 && !has_ended();) {
      run_conditions(i);
      consider(i);
      if (offer_conditions(i)) ++i;
    }
    consider(0);
    return failure_;
  }

 private:
  bool has_ended() const { return failure_ || cp_.counterexample() != nullptr; }

  // Returns true if it has inserted a level at `index`.
  bool offer_conditions(std::size_t index) {
    std::vector<ProgramLevel>& levels = comparison_.levels;
    Deployment deployment = levels[index].deployment;
    if (!comparison_.options.offers_conditions || deployment.level != ComparedLevel::kApLocal ||
        std::exchange(deployment.decides_locally, true) ||
        std::ranges::count(levels[index].runs, TrialResult::kRefused, &TrialFigures::result) == 0) {
      return false;
    }
    CAPSTAN_ASSERT(!comparison_.choice && levels.size() < levels.capacity());  // `cp_` stays valid
    levels.insert(levels.begin() + static_cast<std::ptrdiff_t>(index), {deployment});
    return true;
  }

  void run_conditions(std::size_t index) {
    ProgramLevel& level = comparison_.levels[index];
    const bool is_suite = !comparison_.baseline().tests.empty();
    for (const Condition condition : kPlacedConditions) {
      if (has_ended()) return;
      if (condition != Condition::kLag && level.is_ruled_out()) {
        // Another refusal or timeout would add nothing.
        const TrialResult last = level.runs.back().result;
        if (last == TrialResult::kTimedOut) return;
        if (is_suite ? !has_open_test(index) : last == TrialResult::kRefused) return;
      }
      // The first two runs have measured a level that is more expensive than the answer.
      if (condition == Condition::kHeal && comparison_.choice && !has_open_test(index)) return;
      attempt(level, {condition});
    }
    for (const Condition condition : kMovingConditions) {
      const bool is_candidate = !comparison_.choice && !level.is_ruled_out();
      if (has_ended() || !(is_candidate || has_open_test(index))) return;
      if (condition == Condition::kMove &&
          !(index == 0 ? comparison_.baseline().redis_commands > 0 : comparison_.has_moves()))
        continue;
      attempt(level, {condition});
    }
  }

  // Whether the level can still be the cheapest one of a test.
  bool has_open_test(std::size_t index) const {
    return std::ranges::any_of(test_verdicts(comparison_), [&](const TestVerdict& one) {
      return one.sends_requests && !one.left_out && one.cheapest <= index &&
             one.levels[index].is_useful && one.levels[index].passes_in_place &&
             !one.levels[index].failure;
    });
  }

  void consider(std::size_t index) {
    ProgramLevel& level = comparison_.levels[index];
    const auto qualifies = [&] {
      return !has_ended() && !comparison_.choice && !level.is_ruled_out() &&
             (index == 0 || (comparison_.has_evidence(level) && comparison_.gains_over_cp(level)));
    };
    // A test that fails at CP is left out, so more runs there cannot change a suite's answer.
    const bool can_fail = index > 0 || comparison_.baseline().tests.empty();
    if (qualifies() && can_fail && !comparison_.raced_prefixes(level).empty())
      vary_placement(level);
    if (!comparison_.choice && !level.is_ruled_out()) find_hidden_failure(index);
    if (qualifies()) comparison_.choice = index;
  }

  void vary_placement(ProgramLevel& level) {
    const std::uint32_t nodes = comparison_.options.plan.nodes;
    std::uint64_t connections = comparison_.baseline().run.traffic.connections;
    for (const TrialFigures& one : level.runs) {
      if (one.total.outages() == 0)
        connections = std::max(connections, one.run.traffic.connections);
    }
    if (connections < 2) return;
    for (const Condition condition : kPlacedConditions) {
      // An isolated node serves nothing at such a level.
      if (condition != Condition::kLag && waits_for_peers(level.deployment.consistency().read))
        return;
      // Many programs check their result on the first or the last connection. A writer on the same
      // node would bring that node up to date, or fail before the check.
      for (const std::uint64_t alone :
           {comparison_.baseline().run.traffic.connections - 1, std::uint64_t{0}}) {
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
      if (cheaper.deployment.decides_locally) continue;  // a condition may have used the stale read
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
      judge_.judge(*figures);
      if (TrialJudge::suspects_timing(*figures)) {
        if (level.first(Condition::kOneNode) == nullptr) attempt(level, {Condition::kOneNode});
        if (failure_) return;
        judge_.excuse_timing(*figures, *level.first(Condition::kOneNode));
      }
      on_result_(*figures);
      if (is_last || !is_unplanned_outage(*figures))
        return level.runs.push_back(*std::move(figures));
    }
  }

  ProgramComparison& comparison_;
  ProgramLevel& cp_;
  const TrialRunner& run_;
  const std::function<void(const TrialFigures&)>& on_result_;
  TrialJudge judge_;
  std::optional<RunFailure> failure_;
};

}  // namespace

const TrialFigures* ProgramLevel::counterexample() const {
  const auto found = std::ranges::find_if(runs, [](const TrialFigures& one) {
    return one.result > TrialResult::kUnavailable || is_unplanned_outage(one);
  });
  return found == runs.end() ? nullptr : &*found;
}

const TrialFigures* ProgramLevel::first(Condition condition) const {
  const auto found = std::ranges::find_if(
      runs, [&](const TrialFigures& one) { return one.trial.condition == condition; });
  return found == runs.end() ? nullptr : &*found;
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
  return choice && unproven_level() == nullptr ? Verdict::kYes : Verdict::kUnknown;
}

bool ProgramComparison::has_moves() const {
  const TrialFigures* run = levels.front().first(Condition::kMove);
  return run != nullptr && run->result == TrialResult::kPassed;
}

std::set<std::string> ProgramComparison::raced_prefixes(const ProgramLevel& level) const {
  // The race of a test that is left out, or that failed by timing, was not checked.
  std::set<std::string> unchecked, raced;
  for (const TrialFigures& run : level.runs) {
    for (const TestFigures& one : run.tests) {
      if (one.is_left_out || one.result == TrialResult::kTiming) unchecked.insert(one.test.id);
    }
  }
  const auto add = [&](const TrialFigures& run, const std::set<PrefixRace>& races) {
    const auto is_checked = [&](std::size_t at) {
      return !unchecked.contains(run.tests[at].test.id);
    };
    for (const PrefixRace& race : races) {
      if (race.tests.empty() ? unchecked.empty() : std::ranges::all_of(race.tests, is_checked))
        raced.insert(race.prefix);
    }
  };
  for (const ProgramLevel& any : levels) {
    for (const TrialFigures& one : any.runs) {
      // After an outage, a single client can reconnect while its last request is outstanding.
      if (one.total.outages() > 0) continue;
      add(one, one.races.overlapping);
      if (&any == &level) add(one, one.races.merged);
    }
  }
  return raced;
}

std::set<std::string> ProgramComparison::unraced_prefixes(const ProgramLevel& level) const {
  std::set<std::string> written = baseline().races.written;
  for (const std::string& prefix : raced_prefixes(level)) written.erase(prefix);
  return written;
}

bool ProgramComparison::has_evidence(const ProgramLevel& level) const {
  return level.deployment.level == ComparedLevel::kCp ? baseline().requests > 0
                                                      : !raced_prefixes(level).empty();
}

bool ProgramComparison::gains_over_cp(const ProgramLevel& level) const {
  const auto runs = [&](Condition condition) {
    return std::pair(level.first(condition), levels.front().first(condition));
  };
  if (const auto [own, cp] = runs(Condition::kLag);
      own && cp && own->mean_latency >= 0 && own->mean_latency * 5 <= cp->mean_latency * 4)
    return true;
  const auto [own, cp] = runs(Condition::kPartition);
  return own && cp && own->result != TrialResult::kUnavailable && own->total.outages() == 0 &&
         own->total.of(Anomaly::kRefused) == 0 && cp->total.outages() > 0;
}

const ProgramLevel* ProgramComparison::unproven_level() const {
  for (std::size_t i = levels.size(); choice && i-- > *choice + 1;) {
    if (!levels[i].is_ruled_out() && !has_evidence(levels[i])) return &levels[i];
  }
  return nullptr;
}

std::expected<ProgramComparison, RunFailure> compare_program_levels(
    const ProgramOptions& options, std::vector<Deployment> deployments, const TrialRunner& run,
    const std::function<void(const TrialFigures&)>& on_result) {
  std::ranges::stable_sort(deployments, std::greater(), level_cost);
  CAPSTAN_ASSERT(deployments.at(0).level == ComparedLevel::kCp);
  ProgramComparison comparison{options};
  comparison.levels.reserve(deployments.size() + 1);
  for (const Deployment& deployment : deployments) comparison.levels.push_back({deployment});
  if (auto failure = LevelSearch(comparison, run, on_result).search())
    return std::unexpected(*std::move(failure));
  CAPSTAN_ASSERT(!comparison.choice || comparison.levels.front().counterexample() == nullptr);
  return comparison;
}

}  // namespace capstan::lab
