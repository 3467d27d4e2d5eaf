// Searches for a run that breaks a workload at one level (docs/search.md).
//
// Invariant: counts bound the search, so its result depends only on its arguments.
#pragma once

#include <cstdint>
#include <expected>
#include <functional>
#include <optional>
#include <vector>

#include "lab/search/coverage.h"
#include "lab/search/shrinker.h"

namespace capstan::lab {

struct SearchOptions {
  std::optional<std::uint32_t> trials = {};  // the default depends on the number of operations
  std::vector<SearchTrial> known =
      {};                   // the counterexamples of other levels, which are tried first
  bool only_known = false;  // tries only those and variations of them
  std::function<void(std::uint32_t done, std::uint32_t total)> on_progress = {};
};

struct SearchResult {
  Coverage coverage = {};
  std::optional<Counterexample> counterexample = {};
  bool is_complete = false;  // all trials of a full search ran, and none failed
  std::uint32_t default_trials = 0;
  bool is_shortened = false;  // by SearchOptions::trials
};

std::expected<SearchResult, RunFailure> search_level(const Workload& workload,
                                                     const PlanOptions& plan,
                                                     const Deployment& deployment,
                                                     const SearchOptions& options);

}  // namespace capstan::lab
