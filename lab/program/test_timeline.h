// Estimates when each test ran. A JUnit report has the order and the durations of the tests, but no
// start times, and a runner spends unreported time between them.
//
//   requests     ▪▪ ▪      ▪▪▪▪       ▪ ▪▪
//   tests       [──a──]   [─b──]     [──c──]
//
// The estimate keeps the order and the durations, and chooses the gaps. It prefers tests that start
// with a request and end with a reply, failed tests that contain an anomaly, and short gaps. A
// request must take longer than the rounding of a duration, which ProgramOptions::pace ensures.
//
// Cost  dynamic programming over the tests and the unreported time, with at most 4 million states.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "lab/program/junit.h"

namespace capstan::lab {

struct TimeSpan {
  Micros start = 0, end = 0;
};

// The unit to which the durations seem to be rounded, from 1 ms to 10 ms.
Micros duration_resolution(const std::vector<TestCase>& tests);

// Some runners list the failed tests first. This restores `order`, a list of IDs, if the tests that
// passed still follow it.
void restore_test_order(std::vector<TestCase>& tests, const std::vector<std::string>& order);

// Returns one span per test, ordered by start. nullopt: a duration is unknown, or the tests ran in
// parallel, because together they took longer than the run.
std::optional<std::vector<TimeSpan>> place_tests(const std::vector<TestCase>& tests,
                                                 const std::vector<TimeSpan>& requests,
                                                 std::vector<Micros> anomalies, Micros run_end);

// The tests that can have sent a request, however the unreported time is distributed. An answer
// may rely on this, and not on the estimate.
class PossibleTests {
 public:
  PossibleTests(const std::vector<TestCase>& tests, Micros run_end);
  // Ascending indexes. The result is empty if the test is unknown, as in a parallel run.
  std::vector<std::size_t> of(TimeSpan request) const;

 private:
  std::vector<Micros> earliest_, longest_;  // the start and the duration of each test
  Micros slack_ = 0;
};

// The index of the span that holds the middle of the request.
std::optional<std::size_t> test_of(const std::vector<TimeSpan>& tests, TimeSpan request);

}  // namespace capstan::lab
