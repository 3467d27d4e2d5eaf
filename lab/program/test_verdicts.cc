#include "lab/program/test_verdicts.h"

#include <algorithm>
#include <map>
#include <string_view>

namespace capstan::lab {
namespace {

bool ignored_refusal(const TestVerdict::Run& one) {
  return one.test->result == TrialResult::kRefused &&
         one.test->test.outcome == TestCase::Outcome::kPassed;
}

// Whether a connection has missed the write of another one. That needs no move if the test spreads
// its connections over the nodes.
bool missed_other_connection(const TestFigures& test) {
  const std::optional<Explanation>& cause = test.cause;
  return cause && cause->request && cause->missed &&
         cause->requests[*cause->request].connection != cause->requests[*cause->missed].connection;
}

bool is_in_place(const TestVerdict::Run& one) {
  return std::ranges::count(kMovingConditions, one.run->trial.condition) == 0;
}

// `runs` are those of one test at one level.
TestVerdict::AtLevel judge_test_at_level(const std::vector<TestVerdict::Run>& runs,
                                         bool needs_moves) {
  TestVerdict::AtLevel level;
  bool passed_lag = false, passed_moves = false, fails_in_place = false;
  // A refusal recurs in every run. A rare one in a test that passed belongs to a neighbour.
  const bool owns_refusals =
      std::ranges::count_if(runs, ignored_refusal) >= std::ranges::count_if(runs, [](auto one) {
        return one.test->result == TrialResult::kPassed;
      });
  const bool is_spread = std::ranges::any_of(
      runs, [](const auto& one) { return is_in_place(one) && one.test->nodes.size() > 1; });
  for (const TestVerdict::Run& one : runs) {
    const Condition condition = one.run->trial.condition;
    const std::optional<TrialResult> result =
        ignored_refusal(one) && !owns_refusals ? TrialResult::kPassed : one.test->result;
    if (result == TrialResult::kPassed) {
      passed_lag = passed_lag || condition == Condition::kLag;
      passed_moves = passed_moves || condition == Condition::kMove;
    } else if (result == TrialResult::kTiming) {
      level.timing = one;
    } else if (result > TrialResult::kUnavailable) {
      if (!level.failure || (!level.failure->test->cause && one.test->cause)) level.failure = one;
      fails_in_place |= is_in_place(one) || (is_spread && missed_other_connection(*one.test));
    }
  }
  level.passes_in_place = passed_lag && !fails_in_place;
  level.passes = passed_lag && !level.failure && (passed_moves || !needs_moves);
  return level;
}

// `runs` are by level.
void complete_verdict(TestVerdict& verdict, const std::vector<std::vector<TestVerdict::Run>>& runs,
                      const ProgramComparison& comparison) {
  std::optional<TestVerdict::Run> timing;
  bool has_failure = false;
  for (std::size_t i = 0; i < runs.size(); ++i) {
    auto& level =
        verdict.levels.emplace_back(judge_test_at_level(runs[i], i > 0 && comparison.has_moves()));
    has_failure = has_failure || level.failure;
    if (level.timing) timing = level.timing;
    for (const auto& [run, test] : runs[i]) {
      const bool is_unknown = !run->has_timeline;
      verdict.uses_several_nodes |= is_unknown || test->nodes.size() > 1;
      // Requests are easiest to assign when they are slow.
      if (i == 0 && has_lag(run->trial.condition))
        verdict.sends_requests |= is_unknown || test->requests > 0;
    }
    level.is_useful = i == 0 || comparison.gains_over_cp(comparison.levels[i]);
    if (!level.is_useful) continue;
    if (level.passes) verdict.cheapest = i;
    if (level.passes_in_place) verdict.cheapest_in_place = i;
  }
  verdict.sends_requests |= has_failure;
  verdict.left_out = has_failure ? verdict.levels.front().failure : timing;
}

}  // namespace

std::optional<std::size_t> TestVerdict::failing_level() const {
  std::optional<std::size_t> found;
  for (std::size_t i = cheapest ? *cheapest + 1 : 0; i < levels.size(); ++i) {
    if (levels[i].failure && levels[i].is_useful) return i;
    if (levels[i].failure && !found) found = i;
  }
  return found;
}

std::vector<TestVerdict> test_verdicts(const ProgramComparison& comparison) {
  std::map<std::string_view, std::vector<std::vector<TestVerdict::Run>>> runs;
  for (std::size_t i = 0; i < comparison.levels.size(); ++i) {
    for (const TrialFigures& run : comparison.levels[i].runs) {
      for (const TestFigures& one : run.tests) {
        runs.try_emplace(one.test.id, comparison.levels.size())
            .first->second[i]
            .push_back({&run, &one});
      }
    }
  }
  std::vector<TestVerdict> verdicts;
  for (const TestFigures& one : comparison.baseline().tests) {
    if (one.test.outcome != TestCase::Outcome::kSkipped)
      complete_verdict(verdicts.emplace_back(&one.test), runs.at(one.test.id), comparison);
  }
  return verdicts;
}

}  // namespace capstan::lab
