// Fills the workload report (lab/report/workload_layout.h) with the runs of a program.
//
// Invariant: only the log contains the program's output unescaped.
#pragma once

#include <string>

#include "lab/program/program_comparison.h"

namespace capstan::lab {

std::string program_text(const ProgramComparison& comparison);
std::string program_summary(const ProgramComparison& comparison);  // ends the terminal report
std::string program_html(const ProgramComparison& comparison);
std::string program_json(const ProgramComparison& comparison);
std::string program_log(const ProgramComparison& comparison);  // the output of every run

}  // namespace capstan::lab
