// Remembers how to reach each behaviour of each operation, so that later trials can race it.
//
// A behaviour consists of the commands, the key prefixes and the completion. Its variants differ in
// the words of their arguments and replies. A rare branch is thus drawn as often as a common one.
//
// Invariants: a prelude has no fault, and the number of samples is bounded.
#pragma once

#include <cstdint>
#include <map>
#include <vector>

#include "lab/search/trial.h"
#include "lab/search/trial_record.h"

namespace capstan::lab {

class Corpus {
 public:
  struct Sample {
    ChosenOperation op = {};  // with the ranges of its draws
    Micros duration = 0;
    std::int64_t requests = 0;
    SearchTrial prelude = {};  // the earlier operations and waits of its trial
    std::int64_t cost = 0;     // of the prelude, in operations
  };

  void learn(const SearchTrial& trial, const TrialRecord& result);
  // Prefers the behaviours that write. A type that was never served has a sample without draws.
  Sample draw(std::uint32_t type, Rng& rng) const;
  // The sample with the cheapest prelude among the most preferred behaviours.
  Sample simplest(std::uint32_t type) const;

 private:
  struct Behaviour {
    std::uint64_t weight = 1;
    std::map<std::uint64_t, Sample> variants = {};
  };
  std::map<std::uint32_t, std::map<std::uint64_t, Behaviour>> by_type_;
};

// The trial with the draws and the repetitions that its operations really had.
SearchTrial as_executed(SearchTrial trial, const TrialRecord& result);

}  // namespace capstan::lab
