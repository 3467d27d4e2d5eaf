// Gives a result to each run of a program, and to each of its tests.
//
// Linearizable requests cannot be wrong, so a test that fails at CP without an outage depends on
// something other than the level. The judge leaves it out of all later results.
//
// Invariant: the run's result is at least as severe as that of each test that is not left out.
#pragma once

#include <map>
#include <set>
#include <string>

#include "lab/program/trial_figures.h"

namespace capstan::lab {

class TrialJudge {
 public:
  // The first run must be the healthy one at CP, and the other CP runs must follow it.
  void judge(TrialFigures& figures);

  // Whether a test failed in a run with lag in which the nodes behaved like a single server.
  static bool suspects_timing(const TrialFigures& figures);
  // `control` is the same level on one node. A suspected test that passes there failed by timing.
  void excuse_timing(TrialFigures& figures, const TrialFigures& control) const;

 private:
  // Whether a program or a test passed at CP although some of its requests failed.
  struct Tolerance {
    bool has_failed = false, had_outage = false;
    bool holds() const { return had_outage && !has_failed; }
  };

  void judge_tests(TrialFigures& figures) const;
  void leave_out_failures(const TrialFigures& figures);
  TrialResult result_of(const TrialFigures& figures) const;

  std::set<std::string> left_out_;  // test IDs
  std::map<std::string, Tolerance> test_tolerance_;
  Tolerance tolerance_;
  std::size_t tests_ = 0;  // of the healthy run
};

}  // namespace capstan::lab
