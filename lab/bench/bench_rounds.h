// What all runs of `capstan bench --compare` share: alternating rounds on fresh clusters.
#pragma once

#include <functional>
#include <string>

#include "lab/bench/bench_requests.h"
#include "lab/bench/bench_settings.h"

namespace capstan::lab {

using BenchProgress = std::function<void(const std::string& line)>;

// The running cluster of one system in one round.
struct BenchTurn {
  BenchLoop& loop;
  BenchServers& servers;
  std::size_t system = 0;  // its index in the settings
  BenchPlan plan = {};     // the plan of the settings, directed at this cluster

  // Runs `plan`. Fails if a node ends or the loop is interrupted, but not if requests fail.
  Result<BenchResult> measure(BenchRequests& requests);
};

struct BenchHost {
  std::string machine = {};
  bool data_in_memory = false;
};

// In each round, starts a cluster of every system in turn and passes it to `measure`.
Result<BenchHost> run_bench_rounds(BenchLoop& loop, const BenchSettings& settings,
                                   const std::function<Status(BenchTurn&)>& measure);

}  // namespace capstan::lab
