#include "lab/program/trial_judge.h"

#include <algorithm>

#include "core/util/check.h"

namespace capstan::lab {
namespace {

bool is_at_cp(const TrialFigures& figures) {
  return figures.run.record.deployment.level == ComparedLevel::kCp;
}

bool has_failed(const TestFigures& one) { return one.test.outcome == TestCase::Outcome::kFailed; }

// Whether the failure of a program or a test with these anomalies is due to an outage.
bool is_outage(const TrialFigures& figures, const AnomalyCounts& own, bool tolerates_outages) {
  // A partition also stops watches and subscriptions.
  const bool had_fault = !figures.run.record.faults.empty();
  if (had_fault && is_at_cp(figures)) return true;
  if (had_fault && figures.trial.condition == Condition::kKill && own.inconsistencies() == 0)
    return true;
  return figures.total.outages() > 0 && !(tolerates_outages && own.inconsistencies() > 0);
}

}  // namespace

void TrialJudge::judge(TrialFigures& figures) {
  const Condition condition = figures.trial.condition;
  CAPSTAN_ASSERT(condition != Condition::kHealthy || is_at_cp(figures));
  if (condition == Condition::kHealthy) tests_ = figures.tests.size();
  judge_tests(figures);
  if (is_at_cp(figures)) leave_out_failures(figures);
  for (TestFigures& one : figures.tests) one.is_left_out = left_out_.contains(one.test.id);
  figures.result = result_of(figures);
  // The program passed at CP with the same lag, so it needs its node or a faster reply.
  if (is_at_cp(figures) && condition == Condition::kMove &&
      figures.result > TrialResult::kUnavailable)
    figures.result = TrialResult::kTiming;
  if (!is_at_cp(figures) || (condition != Condition::kPartition && condition != Condition::kHeal))
    return;
  tolerance_.has_failed |= figures.result != TrialResult::kPassed;
  tolerance_.had_outage |= figures.total.outages() > 0;
  for (const TestFigures& one : figures.tests) {
    test_tolerance_[one.test.id].has_failed |= has_failed(one);
    test_tolerance_[one.test.id].had_outage |= one.anomalies.outages() > 0;
  }
}

void TrialJudge::judge_tests(TrialFigures& figures) const {
  for (TestFigures& one : figures.tests) {
    const AnomalyCounts& own = figures.has_timeline ? one.anomalies : figures.total;
    const auto tolerance = test_tolerance_.find(one.test.id);
    // The proxy pauses at a heal, which can exceed a test's deadline.
    const bool is_delayed =
        figures.trial.condition == Condition::kHeal && own.inconsistencies() == 0;
    if (one.anomalies.of(Anomaly::kRefused) > 0) {
      one.result = TrialResult::kRefused;
    } else if (has_failed(one)) {
      const bool tolerates = tolerance != test_tolerance_.end() && tolerance->second.holds();
      one.result = is_delayed || is_outage(figures, own, tolerates) ? TrialResult::kUnavailable
                                                                    : TrialResult::kWrong;
    } else if (one.test.outcome == TestCase::Outcome::kPassed) {
      one.result = TrialResult::kPassed;
    }
  }
}

void TrialJudge::leave_out_failures(const TrialFigures& figures) {
  // Without a request or another test, there is nothing left to compare.
  if (figures.requests == 0 || std::ranges::none_of(figures.tests, [&](const TestFigures& one) {
        return one.result == TrialResult::kPassed && !left_out_.contains(one.test.id);
      }))
    return;
  for (const TestFigures& one : figures.tests) {
    if (one.result == TrialResult::kWrong) left_out_.insert(one.test.id);
  }
}

TrialResult TrialJudge::result_of(const TrialFigures& figures) const {
  // A program can ignore a refusal, or fall back to an unsafe command.
  if (figures.total.of(Anomaly::kRefused) > 0) return TrialResult::kRefused;
  TrialResult result = TrialResult::kPassed;
  for (const TestFigures& one : figures.tests) {
    if (one.result && !one.is_left_out) result = std::max(result, *one.result);
  }
  // The failed tests explain an exit code only if the runner did not stop early.
  const std::optional<int> code = figures.run.exit_code;
  const bool is_complete = code && figures.tests.size() >= tests_;
  if (code == 0 || (is_complete && std::ranges::any_of(figures.tests, has_failed))) return result;
  if (is_outage(figures, figures.total, tolerance_.holds()))
    return std::max(result, TrialResult::kUnavailable);
  return std::max(result, code ? TrialResult::kWrong : TrialResult::kTimedOut);
}

bool TrialJudge::suspects_timing(const TrialFigures& figures) {
  if (is_at_cp(figures) || !has_lag(figures.trial.condition) ||
      figures.total.inconsistencies() > 0 || !figures.run.history.is_complete)
    return false;
  return std::ranges::any_of(figures.tests, [&](const TestFigures& one) {
    return one.result == TrialResult::kWrong && !one.is_left_out;
  });
}

void TrialJudge::excuse_timing(TrialFigures& figures, const TrialFigures& control) const {
  CAPSTAN_ASSERT(suspects_timing(figures) && control.trial.condition == Condition::kOneNode);
  std::set<std::string_view> passed;
  for (const TestFigures& one : control.tests) {
    if (one.result == TrialResult::kPassed) passed.insert(one.test.id);
  }
  for (TestFigures& one : figures.tests) {
    if (one.result == TrialResult::kWrong && passed.contains(one.test.id))
      one.result = TrialResult::kTiming;
  }
  figures.result = result_of(figures);
}

}  // namespace capstan::lab
