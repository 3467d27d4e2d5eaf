// Estimates the counts and the times at which a script changes its behaviour, such as a quota, a
// grace period or a TTL. A wrong estimate wastes a trial, but cannot cause a false counterexample.
//
// Invariant: no count exceeds kCountMax, and no time exceeds kTimeMax.
#pragma once

#include <cstdint>
#include <map>
#include <set>
#include <string_view>

#include "lab/search/trial_record.h"

namespace capstan::lab {

class ScriptLimits {
 public:
  static constexpr std::int64_t kCountMax = 10'000;
  static constexpr Micros kTimeMax = 3 * (3600 * kSecond);

  explicit ScriptLimits(std::string_view source);

  void learn(const TrialRecord& result);
  // Empty unless the replies to the operation keep changing when it repeats.
  std::set<std::int64_t> counts(std::uint32_t type) const;
  // Empty unless the script reads a time.
  std::set<Micros> periods() const;
  // The constants stand in for a TTL that no transcript shows.
  std::set<Micros> ttls(std::uint32_t type) const;

 private:
  std::set<Micros> constant_times(bool has_milliseconds) const;

  std::set<double> constants_;
  bool reads_time_ = false, names_expiry_ = false;
  std::set<std::uint32_t> counting_, hiding_ttls_;  // types of operation
  std::map<std::uint32_t, std::set<Micros>> ttls_;  // by type
};

}  // namespace capstan::lab
