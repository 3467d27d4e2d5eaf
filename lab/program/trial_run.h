// Runs a program once, as the load of an ExperimentDriver on a new local cluster.
//
// Invariant: the nodes, their files and the program's process group are gone on every return.
#pragma once

#include <expected>

#include "lab/program/trial_figures.h"

namespace capstan::lab {

// A program that fails or times out is a result, and not a RunFailure.
std::expected<TrialFigures, RunFailure> run_trial(const ProgramOptions& options,
                                                  const Deployment& deployment, Trial trial);

}  // namespace capstan::lab
