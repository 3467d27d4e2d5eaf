// Estimates the counts and the times at which a workload changes its behaviour, such as a quota, a
// grace period or a TTL. A wrong estimate wastes a trial or causes a needless warning, but it
// cannot cause a false counterexample.
//
// Invariant: no returned time exceeds kTrialTimeMax. time_beyond_bound() reports a longer one.
#pragma once

#include <cstdint>
#include <map>
#include <set>
#include <span>

#include "lab/search/script_constants.h"
#include "lab/search/trial.h"
#include "lab/search/trial_record.h"

namespace capstan::lab {

// The executions of one repeated step.
using Repetitions = std::span<const TrialOperation>;
// Whether a counter in the replies starts again, as that of a time window does.
bool counter_restarts(Repetitions series);

class ScriptLimits {
 public:
  static constexpr std::uint32_t kProbeLength = 4;
  // It exceeds the periods of most applications, including those that the search cannot see.
  static constexpr Micros kLongTime = 400 * (86'400 * kSecond);

  ScriptLimits(const Workload& workload, const PlanOptions& plan);

  void learn(const TrialRecord& result);

  // The numbers that may limit how often the operation succeeds.
  std::set<std::int64_t> counts(std::uint32_t type) const;
  // Extrapolates the counters in the replies of a probe. Returns the repetitions that the slowest
  // one needs to reach each possible limit, or nothing if the replies show no counter.
  std::map<std::int64_t, std::int64_t> repetitions_to_limits(Repetitions probe) const;

  bool reads_time() const { return source_.reads_time; }
  // The TTLs that the operation sets, and the periods of the script.
  std::set<Micros> times(std::uint32_t type) const;
  std::int64_t time_beyond_bound() const;  // in seconds; 0: none

 private:
  struct Seen {
    bool is_counting = false;  // its replies change when it repeats, or EVAL may hide that
    bool sends_eval = false;
    std::set<std::int64_t> ttls_ms = {};
    std::set<std::int64_t> eval_arguments = {};  // those that every execution had
  };
  const Seen& seen(std::uint32_t type) const;
  std::set<double> numbers(std::uint32_t type) const;
  bool is_time(double number) const;

  ScriptConstants source_;
  std::set<std::int64_t> variables_;  // without the ranges of draws
  std::map<std::uint32_t, Seen> by_type_;
  std::map<std::uint32_t, std::int64_t>
      stocks_;  // of a mix: the decrements that use one up, by type
};

}  // namespace capstan::lab
