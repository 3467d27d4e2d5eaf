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
#include <optional>
#include <utility>
#include <vector>

#include "lab/search/corpus.h"
#include "lab/search/script_limits.h"

namespace capstan::lab {

class TrialGenerator {
 public:
  // The arguments outlive the generator.
  TrialGenerator(const Workload& workload, const PlanOptions& plan, const TrialSpace& space);

  // It grows with the number of pairs.
  std::uint32_t default_trials() const;
  SearchTrial next(std::uint32_t index, std::uint32_t total);
  // The trials that follow trial `index` and aim at the counts and times of the script. They do not
  // change the results of next().
  std::vector<SearchTrial> directed(std::uint32_t index, std::uint32_t total);
  // A counterexample of another level with other timing, nodes or faults.
  SearchTrial vary(const SearchTrial& known);
  void learn(const SearchTrial& trial, const TrialRecord& result) {
    corpus_.learn(trial, result);
    limits_.learn(result);
  }

 private:
  class Builder;

  std::vector<SearchTrial> directed_with(std::optional<Risk> risk);

  const Workload& workload_;
  const PlanOptions& plan_;
  const TrialSpace& space_;
  const std::vector<std::int64_t> constants_;
  std::vector<std::uint32_t> types_;    // the enabled ones
  std::vector<std::uint32_t> writers_;  // those that are no queries; all if there is none
  std::size_t races_ = 0, long_trials_ = 0;
  ScriptLimits limits_;
  Corpus corpus_;
  Rng rng_;
};

}  // namespace capstan::lab
