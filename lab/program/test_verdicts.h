// The cheapest level of each test of a suite, from the runs that a comparison has so far.
//
// A test passes a level if it passed the level's run with lag, and its run with moves if there are
// such runs, and no run at that level had a wrong result or a refusal in it.
//
// Invariant: a verdict points into the comparison, and becomes invalid with its next run.
#pragma once

#include <optional>
#include <vector>

#include "lab/program/program_comparison.h"

namespace capstan::lab {

struct TestVerdict {
  struct Run {
    const TrialFigures* run = nullptr;
    const TestFigures* test = nullptr;
  };
  struct AtLevel {
    std::optional<Run> failure = {};  // the first run that rules the level out
    std::optional<Run> timing = {};   // a run that failed only by timing
    bool is_useful = false;           // it is CP, or gains over CP
    bool passes = false;
    bool passes_in_place = false;  // in the runs in which each connection stays on its node
  };

  const TestCase* test = nullptr;    // in the healthy run
  std::vector<AtLevel> levels = {};  // as in the comparison
  // Indexes of levels. They skip the levels that are not useful.
  std::optional<std::size_t> cheapest = {}, cheapest_in_place = {};
  // The run for which it is left out: it failed at CP, or all of its failures were by timing.
  std::optional<Run> left_out = {};
  bool sends_requests = false;
  bool uses_several_nodes = false;

  // The most expensive level below `cheapest` that it fails, preferably a useful one.
  std::optional<std::size_t> failing_level() const;
};

// One for each test that the healthy run did not skip, in its order.
std::vector<TestVerdict> test_verdicts(const ProgramComparison& comparison);

}  // namespace capstan::lab
