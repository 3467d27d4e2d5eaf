// Searches for a run that breaks a workload at one level (docs/search.md).
//
//   known counterexamples ─► orders of two operations ─► random and directed trials ─► gaps
//
// Invariant: counts bound the search, so its result depends only on its arguments.
#pragma once

#include <cstdint>
#include <expected>
#include <functional>
#include <optional>
#include <vector>

#include "lab/search/coverage.h"
#include "lab/search/evidence.h"
#include "lab/search/orders.h"
#include "lab/search/shrinker.h"

namespace capstan::lab {

inline constexpr std::uint64_t kEnumerationSeed = 0;
// The number of random trials limits the enumeration too.
inline constexpr std::uint64_t kOrdersPerTrial = 10;

struct SearchOptions {
  std::optional<std::uint32_t> trials = {};  // the default depends on the number of operations
  std::vector<SearchTrial> known =
      {};                   // the counterexamples of other levels, which are tried first
  bool only_known = false;  // tries only those and variations of them
  std::function<void(std::uint32_t done, std::uint32_t total)> on_progress = {};
  std::function<void(std::uint64_t done)> on_order = {};
  Evidence evidence = {};  // of the other levels and the measured runs
};

struct SearchResult {
  Coverage coverage = {};
  OrderCoverage orders = {};
  Evidence evidence = {};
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
