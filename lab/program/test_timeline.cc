#include "lab/program/test_timeline.h"

#include <algorithm>
#include <cmath>
#include <cstdint>
#include <map>
#include <utility>

#include "core/util/check.h"

namespace capstan::lab {
namespace {

// Rates a possible span of a test. The weights were fitted to generated and recorded suites.
class SpanScore {
 public:
  SpanScore(const std::vector<TimeSpan>& requests, std::vector<Micros> anomalies, Micros tolerance)
      : anomalies_(std::move(anomalies)), tolerance_(tolerance) {
    for (const TimeSpan& one : requests) {
      starts_.push_back(one.start);
      ends_.push_back(one.end);
    }
    for (auto* times : {&starts_, &ends_, &anomalies_}) std::ranges::sort(*times);
  }

  double operator()(TimeSpan span, bool has_failed) const {
    constexpr double kCutCost = 2, kFirstRequest = 4, kTightEdge = 2, kExplainedFailure = 4;
    constexpr double kLooseEdgeMicros = 5000;
    const std::ptrdiff_t first = before(starts_, span.start), last = before(ends_, span.end + 1);
    const bool cuts_start = first > before(ends_, span.start + 1);
    const bool cuts_end = before(starts_, span.end - tolerance_) > last;
    double score = -kCutCost * ((cuts_start ? 1 : 0) + (cuts_end ? 1 : 0));
    if (last <= first) return score;
    // Further requests count less, or a long test could take those of all the others.
    score += kFirstRequest * std::sqrt(static_cast<double>(last - first));
    const auto closeness = [&](Micros gap) {
      return 1 /
             (1 + static_cast<double>(std::max<Micros>(gap - tolerance_, 0)) / kLooseEdgeMicros);
    };
    score += kTightEdge * (closeness(starts_[static_cast<std::size_t>(first)] - span.start) +
                           closeness(span.end - ends_[static_cast<std::size_t>(last - 1)]));
    const bool explains = before(anomalies_, span.end) > before(anomalies_, span.start);
    return score + (has_failed && explains ? kExplainedFailure : 0);
  }

 private:
  static std::ptrdiff_t before(const std::vector<Micros>& times, Micros time) {
    return std::ranges::lower_bound(times, time) - times.begin();
  }

  std::vector<Micros> starts_, ends_, anomalies_;
  const Micros tolerance_;
};

// Each test takes at least its duration minus the rounding, and at most its duration plus that.
// The last entry is the earliest end of the run. The result is empty if the tests cannot have run
// one after the other.
std::vector<Micros> earliest_starts(const std::vector<TestCase>& tests, Micros run_end) {
  const Micros rounding = duration_resolution(tests) / 2;
  std::vector<Micros> earliest{0};
  for (const TestCase& test : tests) {
    if (test.duration < 0) return {};
    earliest.push_back(earliest.back() + std::max<Micros>(test.duration - rounding, 0));
  }
  return tests.empty() || earliest.back() > run_end ? std::vector<Micros>() : earliest;
}

}  // namespace

Micros duration_resolution(const std::vector<TestCase>& tests) {
  constexpr Micros kCoarse = 10 * kMillisecond;
  const auto is_coarse = [](const TestCase& test) { return test.duration % kCoarse == 0; };
  return tests.size() > 1 && std::ranges::all_of(tests, is_coarse) ? kCoarse : kMillisecond;
}

void restore_test_order(std::vector<TestCase>& tests, const std::vector<std::string>& order) {
  std::map<std::string, std::size_t> ranks;
  for (const std::string& id : order) ranks.emplace(id, ranks.size());
  std::size_t rank = 0, last_passed = 0;
  for (const TestCase& test : tests) {
    rank = ranks.try_emplace(test.id, rank).first->second;  // a new test follows its predecessor
    if (test.outcome != TestCase::Outcome::kPassed) continue;
    if (std::exchange(last_passed, rank) > rank) return;
  }
  std::ranges::stable_sort(tests, {}, [&](const TestCase& test) { return ranks.at(test.id); });
}

std::optional<std::vector<TimeSpan>> place_tests(const std::vector<TestCase>& tests,
                                                 const std::vector<TimeSpan>& requests,
                                                 std::vector<Micros> anomalies, Micros run_end) {
  constexpr Micros kStatesMax = 4'000'000;
  // A runner takes its time to describe a failure, so a gap after one costs less.
  constexpr double kLongGapCost = 1, kFailureGapCost = 0.1, kShortGapCost = 0.2;
  const std::vector<Micros> earliest = earliest_starts(tests, run_end);
  if (earliest.empty()) return std::nullopt;
  const Micros rounding = duration_resolution(tests) / 2, slack = run_end - earliest.back();
  const Micros step = std::max<Micros>(rounding / 4, slack * std::ssize(tests) / kStatesMax + 1);
  const auto delays = static_cast<std::size_t>(slack / step + 1);
  const auto short_gap = static_cast<std::uint32_t>((2 * rounding + kMillisecond) / step + 1);
  const auto span_of = [&](std::size_t test, std::size_t delay) {
    const Micros start = earliest[test] + static_cast<Micros>(delay) * step;
    return TimeSpan{start, start + tests[test].duration + rounding + step};
  };
  const auto has_failed = [&](std::size_t test) {
    return tests[test].outcome == TestCase::Outcome::kFailed;
  };
  // The delay of a test is its distance from its earliest start. It never decreases.
  const SpanScore score(requests, std::move(anomalies), 2 * rounding + step);
  std::vector<double> best(delays, 0);
  std::vector<std::vector<std::uint32_t>> previous(tests.size(),
                                                   std::vector<std::uint32_t>(delays));
  for (std::size_t test = 0; test < tests.size(); ++test) {
    const bool follows_failure = test > 0 && has_failed(test - 1);
    const double long_gap = test == 0 ? 0 : follows_failure ? kFailureGapCost : kLongGapCost;
    const std::vector<double> before = best;
    std::uint32_t highest = 0;  // of `before`, up to this delay
    for (std::uint32_t delay = 0; delay < delays; ++delay) {
      if (before[delay] > before[highest]) highest = delay;
      std::pair choice(before[highest] - long_gap, highest);
      for (std::uint32_t more = 0; more <= std::min(delay, short_gap); ++more) {
        const double off = static_cast<double>(more * step - rounding) /
                           static_cast<double>(rounding + kMillisecond + step);
        choice = std::max(choice, {before[delay - more] - kShortGapCost * off * off, delay - more});
      }
      previous[test][delay] = choice.second;
      best[delay] = choice.first + score(span_of(test, delay), has_failed(test));
    }
  }
  std::vector<TimeSpan> spans(tests.size());
  auto delay = static_cast<std::size_t>(std::ranges::max_element(best) - best.begin());
  for (std::size_t test = tests.size(); test-- > 0; delay = previous[test][delay])
    spans[test] = span_of(test, delay);
  CAPSTAN_ASSERT(std::ranges::is_sorted(spans, {}, &TimeSpan::start));
  return spans;
}

PossibleTests::PossibleTests(const std::vector<TestCase>& tests, Micros run_end)
    : earliest_(earliest_starts(tests, run_end)) {
  if (earliest_.empty()) return;
  slack_ = run_end - earliest_.back();
  const Micros rounding = duration_resolution(tests);
  for (const TestCase& test : tests) longest_.push_back(test.duration + rounding);
}

std::vector<std::size_t> PossibleTests::of(TimeSpan request) const {
  std::vector<std::size_t> tests;
  // A test ends no later than the next one can start.
  const auto next = std::ranges::lower_bound(earliest_, request.end - slack_) - earliest_.begin();
  for (auto test = static_cast<std::size_t>(std::max<std::ptrdiff_t>(next - 1, 0));
       test < longest_.size() && earliest_[test] <= request.start; ++test) {
    if (request.end - request.start <= longest_[test]) tests.push_back(test);
  }
  return tests;
}

std::optional<std::size_t> test_of(const std::vector<TimeSpan>& tests, TimeSpan request) {
  const Micros middle = request.start + (request.end - request.start) / 2;
  const auto after = std::ranges::upper_bound(tests, middle, {}, &TimeSpan::start);
  // Neighbours overlap by the rounding, so an earlier span can be the one that holds all of it.
  std::optional<std::size_t> found;
  for (auto at = after; at != tests.begin() && after - at < 8;) {
    const auto index = static_cast<std::size_t>(--at - tests.begin());
    if (at->start <= request.start && request.end <= at->end) return index;
    if (!found && middle <= at->end) found = index;
  }
  return found;
}

}  // namespace capstan::lab
