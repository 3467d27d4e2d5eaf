// Tries to close the gaps in the evidence of a level that has passed its search.
//
// It repeats passed trials against faulty stores, so that invariants fail and the lines that handle
// wrong replies run. It also runs the code that a script keeps for other modes, levels or models.
//
// Invariant: its runs only settle questions. They yield no counterexample and count as no trials.
#pragma once

#include <cstdint>
#include <map>
#include <vector>

#include "lab/search/evidence.h"
#include "lab/search/trial_executor.h"

namespace capstan::lab {

class GapCloser {
 public:
  void offer(const SearchTrial& passed);
  void close(const Workload& workload, const PlanOptions& plan, const Deployment& deployment,
             TrialExecutor& executor, Evidence& evidence) const;

 private:
  struct Sample {
    std::vector<SearchTrial> trials = {};
    std::uint64_t offered = 0;
  };

  // By the binary logarithms of the number of operations and of the longest wait. The rare trials
  // that reach a limit or outlast a period thus get as many runs as the common ones.
  std::map<std::pair<int, int>, Sample> samples_;
  Rng rng_{0};
};

}  // namespace capstan::lab
