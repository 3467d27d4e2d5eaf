// States the result of a program's comparison in sentences.
//
// Invariant: there are commands only if the comparison has a choice, and the program raced. A
// choice other than CP also needs a race on each written key prefix.
#pragma once

#include <string>

#include "lab/program/program_comparison.h"
#include "lab/report/workload_layout.h"

namespace capstan::lab {

// Sets the answer, the warnings, the commands and what was tested.
AnswerLayout program_answer(const ProgramComparison& comparison);
// Why the level is ruled out, or how its runs ended.
std::string level_note(const ProgramComparison& comparison, const ProgramLevel& level);
// A test that gave the run its result, preferably one with a cause. Null: there is none.
const TestFigures* failed_test(const TrialFigures& figures);

std::string counted_noun(std::uint64_t count, const std::string& noun);  // "2 tests"
std::string condition_phrase(Condition condition);                       // "during a partition"
std::string failure_phrase(TrialResult result, Condition condition);

// "AP local, lag, placement 2: wrong result, exit code 1 after 0.4 s"
std::string trial_title(const TrialFigures& figures);

}  // namespace capstan::lab
