// The table of a suite's tests, for the terminal, the page and the JSON report. Each result is
// empty if the program wrote no JUnit report.
#pragma once

#include <nlohmann/json_fwd.hpp>
#include <string>
#include <string_view>

#include "lab/program/program_comparison.h"

namespace capstan::lab {

std::string tests_text(const ProgramComparison& comparison);
std::string tests_html(const ProgramComparison& comparison);
nlohmann::ordered_json tests_json(const ProgramComparison& comparison);

std::string json_word(std::string_view words);  // "wrong_result"

}  // namespace capstan::lab
