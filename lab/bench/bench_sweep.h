// The measurements of `capstan bench --compare`.
//
// Each round starts a fresh cluster of every system in turn. It measures the common rate, then the
// closed-loop peak, then fractions of that peak in an open loop. Later rounds offer the rates of
// the first, so that their results can be combined.
#pragma once

#include <string>
#include <vector>

#include "lab/bench/bench_rounds.h"

namespace capstan::lab {

struct BenchPoint {
  std::uint64_t offered = 0;           // operations per second; 0: closed loop
  std::vector<BenchResult> runs = {};  // one per round

  std::string label() const { return offered == 0 ? "peak" : std::to_string(offered) + "/s"; }
};

struct BenchCurve {
  BenchSystem system = {};
  BenchPoint common = {}, peak = {};
  std::vector<BenchPoint> sweep = {};

  std::vector<const BenchPoint*> points() const;  // by offered load, with the peak last
};

struct BenchSweep {
  std::vector<BenchCurve> curves = {};  // one per system
  BenchHost host = {};
};

// Fails if a cluster does not start, a node ends or the loop is interrupted. Failed requests are
// part of the result.
Result<BenchSweep> run_bench_sweep(BenchLoop& loop, const BenchSettings& settings,
                                   const BenchProgress& progress);

}  // namespace capstan::lab
