// Generates the trials of a search. Each pair of operations meets in each pattern of faults and
// timing in turn, whatever the weights of the operations are. A trial has this form:
//
//   prelude ─► fault ─► the pair ─► related operations ─► heal ─► related operations
//
// Clock offsets and then lost disks come last, so a counterexample has one only if the other trials
// have passed.
//
// Invariants: a trial passes TrialSpace::check(), and has no fault that the workload accepts.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <utility>
#include <vector>

#include "lab/search/corpus.h"
#include "lab/search/coverage.h"
#include "lab/search/script_limits.h"

namespace capstan::lab {

class TrialGenerator {
 public:
  // The arguments outlive the generator.
  TrialGenerator(const Workload& workload, const PlanOptions& plan, const TrialSpace& space);

  // It grows with the number of pairs.
  std::uint32_t default_trials() const;
  // The earlier trials have no clock offset and no lost disk.
  static std::uint32_t first_with_rare_fault(std::uint32_t total) { return 80 * total / 100; }
  SearchTrial next(std::uint32_t index, std::uint32_t total);
  // Runs the trials that follow trial `index` and aim at the counts and times of the workload. They
  // do not change the results of next().
  using Runner = std::function<TrialRecord(const SearchTrial&)>;
  void run_directed(std::uint32_t index, std::uint32_t total, const Runner& run);
  // Call this after the last trial.
  std::vector<UnreachedLimit> unreached() const;
  // A counterexample of another level with other timing, nodes or faults.
  SearchTrial vary(const SearchTrial& known);
  void learn(const SearchTrial& trial, const TrialRecord& result) {
    corpus_.learn(trial, result);
    limits_.learn(result);
  }

 private:
  class Builder;

  // One way to repeat an operation.
  struct Series {
    Corpus::Sample sample = {};
    std::int64_t count = 0;
    bool varies_user = false, varies_draw = false;
  };
  struct CountPlan {
    std::vector<Series> races = {}, excesses = {};
    std::set<std::int64_t> unreached = {};
  };

  CountPlan plan_counts(std::size_t writer, const Runner& run);
  void aim_at_counts(std::size_t writer, std::optional<Risk> risk, const Runner& run);
  void aim_at_times(std::size_t writer, std::optional<Risk> risk, const Runner& run);
  SearchTrial directed(std::size_t writer, auto pattern, const auto&... arguments);

  const Workload& workload_;
  const PlanOptions& plan_;
  const TrialSpace& space_;
  const std::vector<std::int64_t> constants_;
  std::vector<std::uint32_t> types_;    // the enabled ones
  std::vector<std::uint32_t> writers_;  // those that are no queries; all if there is none
  std::size_t races_ = 0, long_trials_ = 0;
  ScriptLimits limits_;
  Corpus corpus_;
  std::map<std::size_t, CountPlan> count_plans_;  // by index into `writers_`
  Rng rng_, directed_rng_;
};

}  // namespace capstan::lab
