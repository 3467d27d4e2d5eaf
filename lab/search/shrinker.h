// Reduces a failing trial to a few steps. It removes steps, shortens repetitions and waits, and
// keeps users at home, within a fixed number of runs.
//
// Invariant: the result is a trial that ran, and that failed in the same way as the original.
#pragma once

#include <functional>

#include "lab/search/trial.h"
#include "lab/search/trial_record.h"

namespace capstan::lab {

struct Counterexample {
  SearchTrial trial = {};
  TrialRecord result = {};
  std::optional<std::uint64_t> seed = {};  // if it does not fail with the seed of the comparison
};

// `budget` limits the sum of trial_cost() over all runs.
Counterexample shrink(Counterexample found, const TrialSpace& space,
                      const std::function<TrialRecord(const SearchTrial&)>& run,
                      std::int64_t budget);

}  // namespace capstan::lab
