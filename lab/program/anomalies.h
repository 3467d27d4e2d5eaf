// Finds the requests of a program's run that a single server would have answered differently.
#pragma once

#include <array>
#include <cstdint>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "lab/program/client_view.h"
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

struct Finding {
  Anomaly kind = {};
  std::string key = {};  // as stored
  Micros at = 0;         // of a lost write: on the wall clock
  std::string text = {};
  const Operation* request = nullptr;  // null for a lost write, and if no node recorded it
  const Operation* missed = nullptr;   // the write that a stale read or a concurrent write missed
};

// The result points into the history of `run`.
std::vector<Finding> find_anomalies(const ProgramRun& run, const ClientView& view);

}  // namespace capstan::lab
