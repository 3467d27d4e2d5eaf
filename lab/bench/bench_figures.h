// The figures that the reports of `capstan bench --compare` derive from the rounds of a
// measurement.
#pragma once

#include <nlohmann/json_fwd.hpp>
#include <optional>
#include <string>
#include <vector>

#include "lab/bench/bench_plan.h"
#include "lab/bench/bench_systems.h"
#include "lab/report/spread.h"

namespace capstan::lab {

inline constexpr char kGeneratorWarning[] =
    "The load generator could not keep up in the rows marked G, so the servers may be faster "
    "than shown.";
inline constexpr char kTmpfsWarning[] =
    "The data was on tmpfs, where fsync does nothing. Set TMPDIR to a directory on a disk.";

// The nearest-rank quantile of a histogram of microseconds. 1 gives the maximum.
inline double quantile_ms(const Histogram& micros, double quantile) {
  return static_cast<double>(micros.quantile(quantile)) / 1000;
}

struct BenchMetric {
  const char* field;  // in JSON
  const char* unit;
  int decimals;
  double (*of)(const BenchResult& run);
};

template <Histogram BenchLatency::* kind, int per_mille>
double bench_quantile(const BenchResult& run) {
  const Histogram& micros = run.latency.*kind;
  return micros.count() == 0 ? kNotMeasured : quantile_ms(micros, per_mille / 1000.0);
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

using BenchRounds = std::vector<BenchResult>;  // of one system under one load

std::string median_text(const BenchRounds& rounds, const BenchMetric& metric);
inline bool is_generator_limited(const BenchRounds& rounds) {
  return std::ranges::any_of(rounds, &BenchResult::generator_limited);
}
// A warning if other processes took over a quarter of the CPU time in these rounds of local
// servers.
std::optional<std::string> busy_machine_warning(const std::vector<const BenchRounds*>& all);
// The figure of `own` divided by that of `peer` in the same round.
Spread metric_ratio(const BenchRounds& own, const BenchRounds& peer, const BenchMetric& metric);
inline Spread rate_ratio(const BenchRounds& own, const BenchRounds& peer) {
  return metric_ratio(own, peer, kBenchRate);
}

nlohmann::ordered_json bench_latency_json(const Histogram& micros);
// The fields that only the result of an app has.
nlohmann::ordered_json app_result_json(const BenchResult& run);
nlohmann::ordered_json spread_json(const Spread& spread);
// The spread of every metric, and its value in each round.
nlohmann::ordered_json bench_runs_json(const BenchRounds& rounds);
// The same for each system by its label, with the ratios to its peers. `runs` is by system.
nlohmann::ordered_json bench_systems_json(const std::vector<BenchSystem>& systems,
                                          const std::vector<BenchRounds>& runs);

// Collects the errors of one system.
class BenchErrors {
 public:
  void add(const BenchRounds& runs);
  // Appends a line that names the most frequent error, if there was any.
  void describe(const std::string& system, std::vector<std::string>& lines) const;

 private:
  std::map<std::string, std::uint64_t> counts_;
};

}  // namespace capstan::lab
