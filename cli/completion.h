// What a word on the command line may become: for the shells' Tab, and the prompt's.
#pragma once

#include <string>
#include <vector>

#include "cli/subcommand.h"

namespace capstan::node {

// `before`: the words between capstan and this one. Names of nodes and keys are asked for at
// `endpoints`, for at most 0.2 s each; empty: nobody is asked.
std::vector<std::string> completions(Registry registry, const std::vector<std::string>& before,
                                     const std::string& word, const std::string& endpoints);

}  // namespace capstan::node
