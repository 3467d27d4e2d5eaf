// The results of one run of a program, computed only from its record.
//
// Invariant: `total` is the sum over all keys, including those that `keys` omits.
#pragma once

#include <array>
#include <cstdint>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "lab/program/anomalies.h"
#include "lab/program/explanation.h"
#include "lab/program/races.h"
#include "lab/program/trial.h"

namespace capstan::lab {

struct KeyAnomalies : AnomalyCounts {
  std::string key = {};  // printable
  Anomaly worst = {};
  std::string example = {};  // the last one of `worst`
  Micros example_at = 0;
};

// Only the results after kUnavailable rule a level out. See lab/program/trial_judge.h.
enum class TrialResult : std::uint8_t {
  kPassed,
  kTiming,
  kUnavailable,
  kTimedOut,
  kWrong,
  kRefused
};
inline constexpr std::string_view kTrialResults[] = {"passed",    "timing",       "unavailable",
                                                     "timed out", "wrong result", "refused"};

// One test in one run. Its figures are 0 unless TrialFigures::has_timeline is set.
struct TestFigures {
  TestCase test = {};
  AnomalyCounts anomalies = {};
  std::uint64_t requests = 0;
  std::set<std::uint32_t> nodes = {};
  std::optional<Explanation> cause = {};   // only if it failed, or a command was refused
  std::optional<TrialResult> result = {};  // nullopt: it was skipped
  bool is_left_out = false;                // it failed at CP
};

struct TrialFigures {
  static constexpr std::size_t kKeysMax = 100;

  Trial trial = {};
  ProgramRun run = {};  // without its history entries, conflicts, exchanges and tests
  TrialResult result = TrialResult::kPassed;
  AnomalyCounts total = {};
  std::vector<KeyAnomalies> keys = {};    // by `worst`, and then the latest example first
  std::optional<Explanation> cause = {};  // the example of the first key
  std::uint64_t affected_keys = 0;
  std::array<std::uint64_t, 4> outcomes = {};  // of the requests, by Outcome
  std::uint64_t requests = 0, writes = 0;
  std::uint64_t sequential = 0;        // the most requests at one node that did not overlap
  std::set<std::uint32_t> nodes = {};  // that received more than resets
  std::uint64_t shared_keys = 0;       // written at one node and used at another
  Micros mean_latency = -1;            // of the successful requests, without resets
  std::uint64_t redis_commands = 0;    // that use data
  // The message of a write near the middle of the run, preferably one that a read follows.
  std::uint64_t middle_write = 0;
  Races races = {};
  std::vector<TestFigures> tests = {};
  bool has_timeline = false;  // the requests could be assigned to the tests
};

TrialFigures trial_figures(Trial trial, ProgramRun run);

}  // namespace capstan::lab
