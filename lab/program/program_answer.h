// States the result of a program's comparison in sentences.
//
// Invariant: there are commands only if the comparison has a choice.
#pragma once

#include <string>

#include "lab/program/program_comparison.h"
#include "lab/report/workload_layout.h"

namespace capstan::lab {

// Sets the answer, the warnings, the commands and what was tested.
AnswerLayout program_answer(const ProgramComparison& comparison);
// Why the level is ruled out, or how its runs ended.
std::string level_note(const ProgramLevel& level);

// "AP local, lag, placement 2: wrong result, exit code 1 after 0.4 s"
std::string trial_title(const TrialFigures& figures);

}  // namespace capstan::lab
