// Finds the cheapest level at which a program passes.
//
// The program first runs on a healthy CP cluster, and then once per level and condition. The
// cheapest level that is left gets the other placements of the connections. If one of them rules it
// out, the next level gets them.
//
// Invariant: the choice had all its placements, and no run ruled out it or CP. A choice other than
// CP also had a passing run with lag in which the program wrote and reached several nodes.
#pragma once

#include <expected>
#include <functional>
#include <optional>
#include <vector>

#include "lab/program/trial_figures.h"

namespace capstan::lab {

struct ProgramLevel {
  Deployment deployment = {};
  std::vector<TrialFigures> runs = {};
  // A cheaper level that stale reads broke during a partition. This level allows them too, but an
  // outage ended its own run under the same conditions.
  std::optional<Deployment> shares_failure_of = {};

  // The first run that rules the level out, or null. An outage during a partition does not.
  const TrialFigures* counterexample() const;
  bool is_ruled_out() const { return counterexample() != nullptr || shares_failure_of; }
  bool has_evidence() const;
  // The run with the most severe result; null if there is none.
  const TrialFigures* worst(Condition condition) const;
};

struct ProgramComparison {
  ProgramOptions options = {};            // with the derived times
  std::vector<ProgramLevel> levels = {};  // from CP to the cheapest
  std::optional<std::size_t> choice = {};

  const TrialFigures& baseline() const { return levels.front().runs.front(); }
  // kNo: the program fails at CP. kUnknown: a level lacks evidence.
  Verdict verdict() const;
};

using TrialRunner = std::function<std::expected<TrialFigures, RunFailure>(
    const ProgramOptions&, const Deployment&, Trial)>;

// `deployments` includes CP. `on_result` follows each run.
std::expected<ProgramComparison, RunFailure> compare_program_levels(
    const ProgramOptions& options, std::vector<Deployment> deployments, const TrialRunner& run,
    const std::function<void(const TrialFigures&)>& on_result);

}  // namespace capstan::lab
