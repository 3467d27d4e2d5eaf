// The command line of `capstan bench`. A flag overrides the workload file. A setting that cannot
// take effect is an error.
#pragma once

#include <string>
#include <vector>

#include "lab/bench/bench_options.h"
#include "lab/bench/bench_servers.h"

namespace capstan::lab {

struct BenchSettings {
  BenchPlan plan = {};  // --compare: `rate` is the load that all systems get
  bool leader = false;
  bool json = false;
  bool expects_errors = false;  // a run with --every is there to show a disturbance
  std::vector<std::string> warnings = {};

  std::vector<BenchSystem> systems = {};  // empty without --compare
  BenchTopology topology = {};
  std::vector<int> sweep = {};        // offered loads, in percent of each system's peak
  std::vector<BenchLoad> loads = {};  // replace the sweep, as does plan.grow
  Micros idle = 0;                    // plan.grow: the wait after the last insert
  std::uint32_t repeat = 1;
  std::string report_stem = {};  // the path of the reports, without an extension
  std::string command = {};      // repeats the run

  // The common rate, the peak and the sweep of every system.
  std::int64_t measurements_per_round() const {
    return std::ssize(systems) * (2 + std::ssize(sweep));
  }
};

node::Checked<BenchSettings> read_bench_settings(const node::Parsed& flags);

// The operation or the name of the workload or app.
std::string bench_load_name(const BenchPlan& plan);
// "1000 keys of 16 B, 256 B values".
std::string bench_data_text(const BenchPlan& plan);

}  // namespace capstan::lab
