// Input handling shared by the lab commands.
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "node/config/options.h"

namespace capstan::lab {

// The usage error for the first positional argument in `parsed`, which must have one.
std::string unexpected_argument(const node::Parsed& parsed);

// The positional arguments as paths, with a leading ~ expanded.
std::vector<std::string> path_arguments(const node::Parsed& parsed);

// Splits a line typed at the demo or learn prompt. Drops a leading program name, so that hints and
// examples can be pasted, and lower-cases the keywords that the prompt handles itself.
// Returns nullopt if a quote is unterminated.
std::optional<std::vector<std::string>> prompt_arguments(std::string_view line);

// Whether `text` is "cp" or "ap" in any letter case.
bool is_mode_name(std::string_view text);

}  // namespace capstan::lab
