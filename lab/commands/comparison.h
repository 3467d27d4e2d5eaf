// Runs the default comparison: the synthetic workload on two clusters at the same time.
#pragma once

#include <expected>

#include "lab/run/workload_run.h"

namespace capstan::lab {

struct ComparisonOptions {
  PlanOptions plan = {};
  RunOptions run = {};
  bool pictures = false;  // keep what the dashboard shows, for the report
};

using ComparisonResult = std::expected<RunRecord, RunFailure>;

// Blocks for plan.load_end and a few more seconds.
ComparisonResult run_comparison(const ComparisonOptions& options);

}  // namespace capstan::lab
