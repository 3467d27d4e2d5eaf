// Runs trials on the real engines in virtual time.
//
// The executor starts one cluster and loads the initial data once. Each trial runs in a fork of
// this process, which copies the nodes and the script's variables without repeating the set-up.
//
// Invariant: a result depends only on the arguments of the constructor and on the trial.
#pragma once

#include <deque>
#include <optional>

#include "lab/search/trial_load.h"

namespace capstan::lab {

class TrialExecutor {
 public:
  // `workload` outlives the executor.
  TrialExecutor(const Workload& workload, const PlanOptions& plan, const Deployment& deployment);

  const TrialSpace& space() const { return space_; }
  // The set-up or the process of a trial has failed. All later trials are undecided.
  const std::optional<RunFailure>& failure() const { return failure_; }

  // `trial` has passed TrialSpace::check(). An invariant can assume a long run, for example that a
  // key exists. Its error therefore counts only if the same operations pass in sequence without a
  // fault, and is otherwise undecided.
  TrialRecord run(const SearchTrial& trial);
  // As run(), against the FaultyStore with this seed.
  TrialRecord run_on_faulty_store(const SearchTrial& trial, std::uint32_t seed);

 private:
  bool tick();
  TrialRecord run_in_fork(const SearchTrial& trial, std::optional<std::uint32_t> faulty_store = {});

  PlanOptions plan_;
  VirtualTime time_;
  VirtualCluster cluster_;
  TrialLoad load_;
  std::deque<ExperimentDriver> drivers_;  // one
  TrialSpace space_;
  std::optional<RunFailure> failure_;
};

}  // namespace capstan::lab
