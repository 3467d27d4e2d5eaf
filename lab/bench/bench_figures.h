// The figures that the reports of `capstan bench --compare` derive from the rounds of a
// measurement.
#pragma once

#include <limits>
#include <nlohmann/json_fwd.hpp>
#include <string>
#include <vector>

#include "lab/bench/bench_plan.h"

namespace capstan::lab {

inline constexpr char kGeneratorWarning[] =
    "The load generator could not keep up in the rows marked G, so the servers may be faster "
    "than shown.";
inline constexpr char kTmpfsWarning[] =
    "The data was on tmpfs, where fsync does nothing. Set TMPDIR to a directory on a disk.";

inline constexpr double kNotMeasured = std::numeric_limits<double>::quiet_NaN();

struct BenchMetric {
  const char* field;  // in JSON
  const char* unit;
  int decimals;
  double (*of)(const BenchResult& run);
};

template <Histogram BenchLatency::* kind, int per_mille>
double bench_quantile(const BenchResult& run) {
  const Histogram& micros = run.latency.*kind;
  return micros.count() == 0 ? kNotMeasured
                             : static_cast<double>(micros.quantile(per_mille / 1000.0)) / 1000;
}

template <double BenchResult::* seconds>
double bench_cpu(const BenchResult& run) {
  return run.ok == 0 ? kNotMeasured : 1e6 * run.*seconds / static_cast<double>(run.ok);
}

inline constexpr BenchMetric kBenchRate{"per_second", "ops/s", 0,
                                        [](const BenchResult& run) { return run.per_second(); }};
inline constexpr BenchMetric kBenchP50{"p50_ms", "ms", 2, bench_quantile<&BenchLatency::all, 500>};
inline constexpr BenchMetric kBenchP99{"p99_ms", "ms", 2, bench_quantile<&BenchLatency::all, 990>};
inline constexpr BenchMetric kBenchP999{"p999_ms", "ms", 2,
                                        bench_quantile<&BenchLatency::all, 999>};
inline constexpr BenchMetric kBenchReads{"read_p50_ms", "ms", 2,
                                         bench_quantile<&BenchLatency::gets, 500>};
inline constexpr BenchMetric kBenchWrites{"write_p50_ms", "ms", 2,
                                          bench_quantile<&BenchLatency::puts, 500>};
inline constexpr BenchMetric kBenchCpu{"cpu_us_per_op", "µs", 1,
                                       bench_cpu<&BenchResult::server_cpu_seconds>};
inline constexpr BenchMetric kBenchOwnCpu{"generator_cpu_us_per_op", "µs", 1,
                                          bench_cpu<&BenchResult::cpu_seconds>};
inline constexpr BenchMetric kBenchLag{"send_lag_p99_ms", "ms", 2,
                                       bench_quantile<&BenchLatency::send_lag, 990>};

struct RoundSpread {
  double median = kNotMeasured, min = kNotMeasured, max = kNotMeasured;
};

// Ignores the values that were not measured.
RoundSpread spread_of(std::vector<double> values);
RoundSpread over_rounds(const std::vector<BenchResult>& runs, const BenchMetric& metric);
// The throughput of `own` divided by that of `peer` in the same round.
RoundSpread rate_ratio(const std::vector<BenchResult>& own, const std::vector<BenchResult>& peer);

std::string metric_digits(double value, const BenchMetric& metric);
std::string figure_digits(double value, int decimals);  // "-" if it was not measured
nlohmann::ordered_json spread_json(const RoundSpread& spread);
// The spread of every metric, and its value in each round.
nlohmann::ordered_json bench_runs_json(const std::vector<BenchResult>& runs);

// Collects the errors of one system.
class BenchErrors {
 public:
  void add(const std::vector<BenchResult>& runs);
  // Appends a line that names the most frequent error, if there was any.
  void describe(const std::string& system, std::vector<std::string>& lines) const;

 private:
  std::map<std::string, std::uint64_t> counts_;
};

}  // namespace capstan::lab
