// Turns the flags of `capstan compare` into experiments. Every flag takes effect or is refused, and
// a flag overrides the workload file.
#pragma once

#include <optional>
#include <span>
#include <string>
#include <vector>

#include "lab/report/sweep.h"
#include "lab/run/workload.h"
#include "lab/run/workload_run.h"
#include "node/config/options.h"

namespace capstan::lab {

struct Experiment {
  PlanOptions plan = {};
  std::optional<Workload> workload = {};  // replaces the plan's load and fault; its rate is set
};

struct CompareSettings {
  std::vector<Experiment> experiments = {};  // one, or one per value of the sweep
  std::optional<Sweep> sweep = {};
  std::vector<Deployment> deployments = {};  // of a workload
  DeployedOptions deployed = {};
  std::uint32_t seeds = 1;
  std::string out = {};
  std::string stem = {};        // the path of the output files, without an extension
  std::string short_stem = {};  // of their copies, under the name that release 0.1.0 used; or empty
  bool json = false;
  bool history = false;
  std::optional<std::uint32_t> trials = {};  // per level; 0: no search
  std::optional<SearchTrial> replay = {};
  std::string replay_command = {};  // see WorkloadReport
};

std::span<const node::Option> compare_options();
node::Checked<CompareSettings> compare_settings(const node::Parsed& flags);

}  // namespace capstan::lab
