// The counterexample search of `capstan compare`, and its flag --replay.
#pragma once

#include <cstdio>
#include <optional>

#include "cli/subcommand.h"
#include "lab/commands/compare_settings.h"

namespace capstan::lab {

// Searches the levels from the cheapest up, until one passes. The remaining levels only meet the
// counterexamples that were found. Progress goes to `story`.
//
// Invariant: the cheapest level that is not broken has a complete search, and has met the
// counterexample of every other level.
std::optional<RunFailure> search_levels(const CompareSettings& settings, WorkloadReport& report,
                                        std::FILE* story);

// Runs `trial` at each level, prints its steps and returns the exit code.
int replay_trial(const node::Invocation& call, const CompareSettings& settings,
                 const SearchTrial& trial);

}  // namespace capstan::lab
