// States the result of a program's comparison in sentences.
//
// Invariant: there are commands only if the comparison has a choice.
#pragma once

#include <string>
#include <vector>

#include "lab/program/program_comparison.h"

namespace capstan::lab {

struct ProgramAnswer {
  std::string text = {};
  std::vector<std::string> commands = {};  // that deploy the choice
  std::vector<std::string> reasons = {};   // one for each level that was ruled out
  std::vector<std::string> warnings = {};
  std::string tested = {};  // the faults, and the limits of the answer
};
ProgramAnswer program_answer(const ProgramComparison& comparison);

// "AP local, lag, placement 2: wrong result, exit code 1 after 0.4 s"
std::string trial_title(const TrialFigures& figures);

}  // namespace capstan::lab
