// The results of one run of a program, computed only from its record.
//
// Invariant: `total` is the sum over all keys, including those that `keys` omits.
#pragma once

#include <array>
#include <cstdint>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "lab/program/trial.h"

namespace capstan::lab {

// In the order of their importance for an explanation.
enum class Anomaly : std::uint8_t {
  kRefused,          // the mode does not support the command
  kLostWrite,        // a concurrent write replaced it
  kStaleRead,        // it missed a write that was acknowledged before it began
  kUnavailable,      // it failed for lack of peers, and was not applied
  kUnknown,          // its outcome is unknown
  kStalled,          // it waited for the heal, so its client may have given up
  kConcurrentWrite,  // AP: it overlapped or missed a write to its key at another node
};
inline constexpr std::array<std::string_view, 7> kAnomalies = {
    "refused", "lost writes", "stale reads",      "unavailable",
    "unknown", "stalled",     "concurrent writes"};

struct AnomalyCounts {
  std::array<std::uint64_t, kAnomalies.size()> counts = {};

  std::uint64_t of(Anomaly kind) const { return counts[std::to_underlying(kind)]; }
  std::uint64_t outages() const {
    return of(Anomaly::kUnavailable) + of(Anomaly::kUnknown) + of(Anomaly::kStalled);
  }
  std::uint64_t inconsistencies() const {
    return of(Anomaly::kStaleRead) + of(Anomaly::kLostWrite) + of(Anomaly::kConcurrentWrite);
  }
};

inline constexpr std::string_view kNoKey = "(no key)";

struct KeyAnomalies : AnomalyCounts {
  std::string key = {};  // printable
  Anomaly worst = {};
  std::string example = {};  // the last one of `worst`
  Micros example_at = 0;
};

enum class TrialResult : std::uint8_t { kPassed, kUnavailable, kTimedOut, kWrong, kRefused };
inline constexpr std::string_view kTrialResults[] = {"passed", "unavailable", "timed out",
                                                     "wrong result", "refused"};

struct TrialFigures {
  static constexpr std::size_t kKeysMax = 100;

  Trial trial = {};
  ProgramRun run = {};                        // without its history entries and conflicts
  TrialResult result = TrialResult::kPassed;  // see judge_trial()
  AnomalyCounts total = {};
  std::vector<KeyAnomalies> keys = {};  // by `worst`, and then the latest example first
  std::uint64_t affected_keys = 0;
  std::array<std::uint64_t, 4> outcomes = {};  // of the requests, by Outcome
  std::uint64_t requests = 0, writes = 0;
  std::uint64_t sequential = 0;        // the most requests at one node that did not overlap
  std::set<std::uint32_t> nodes = {};  // that received more than range deletes
  std::uint64_t shared_keys = 0;       // written at one node and used at another
  Micros mean_latency = -1;            // of the successful requests
};

TrialFigures trial_figures(Trial trial, ProgramRun run);

// `tolerates_outages`: the program passed in CP mode although some of its requests failed.
TrialResult judge_trial(const TrialFigures& figures, bool tolerates_outages);

inline bool waits_for_peers(ConsistencyLevel level) { return level >= ConsistencyLevel::kQuorum; }

}  // namespace capstan::lab
