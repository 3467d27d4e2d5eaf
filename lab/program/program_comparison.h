// Finds the cheapest level at which a program passes.
//
// The program first runs on a healthy CP cluster, and then at CP in each condition. The other
// levels follow from the cheapest on. A level gets the runs with moves and with a crash while it
// can still be the answer for the program or for one of its tests. A level that would be the answer
// also gets the other placements of the connections. If AP local refuses a command, the same level
// follows with local conditions.
//
// Invariant: no run ruled out the choice or CP. A choice other than CP also had all its placements
// and a race, and was faster or more available than CP.
#pragma once

#include <expected>
#include <functional>
#include <optional>
#include <set>
#include <string>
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
  // The run with the first placement; null if there is none.
  const TrialFigures* first(Condition condition) const;
  // The run with the most severe result; null if there is none.
  const TrialFigures* worst(Condition condition) const;
};

struct ProgramComparison {
  ProgramOptions options = {};            // with the derived times
  std::vector<ProgramLevel> levels = {};  // from CP to the cheapest
  std::optional<std::size_t> choice = {};

  const TrialFigures& baseline() const { return levels.front().runs.front(); }
  // Whether the program has Redis connections, and passes at CP when they move.
  bool has_moves() const;
  // The key prefixes with a race that counts for the level, and the written ones without.
  std::set<std::string> raced_prefixes(const ProgramLevel& level) const;
  std::set<std::string> unraced_prefixes(const ProgramLevel& level) const;
  bool has_evidence(const ProgramLevel& level) const;
  // Whether its mean latency with lag was at most 80 % of CP's, or it served the program during a
  // partition in which CP did not.
  bool gains_over_cp(const ProgramLevel& level) const;
  // The cheapest level other than CP that passed, but lacks evidence.
  const ProgramLevel* unproven_level() const;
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
