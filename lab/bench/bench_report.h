// The report of the load sweep of `capstan bench --compare`. Every figure is the median over the
// rounds, and the SVG file plots latency against throughput.
#pragma once

#include "lab/bench/bench_sweep.h"
#include "lab/bench/bench_tables.h"

namespace capstan::lab {

BenchOutput bench_sweep_report(const BenchSettings& settings, const BenchSweep& sweep);

}  // namespace capstan::lab
