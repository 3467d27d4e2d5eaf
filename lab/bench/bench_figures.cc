#include "lab/bench/bench_figures.h"

#include <algorithm>
#include <nlohmann/json.hpp>

#include "lab/report/formatted.h"

namespace capstan::lab {

std::string median_text(const BenchRounds& rounds, const BenchMetric& metric) {
  return figure_digits(spread_of(rounds, metric.of).median, metric.decimals);
}

std::optional<std::string> busy_machine_warning(const std::vector<const BenchRounds*>& all) {
  double others = 0, total = 0;
  for (const BenchRounds* rounds : all) {
    for (const BenchResult& run : *rounds) {
      others += run.machine.in_processes - run.cpu_seconds - run.server_cpu_seconds;
      total += run.machine.total;
    }
  }
  if (total <= 0 || others <= total / 4) return std::nullopt;
  return formatted(
      "Other processes used %.0f %% of this machine's CPU time, which distorts the figures. Repeat "
      "the comparison on an idle machine.",
      100 * others / total);
}

Spread metric_ratio(const BenchRounds& own, const BenchRounds& peer, const BenchMetric& metric) {
  std::vector<double> ratios;
  for (std::size_t round = 0; round < own.size(); ++round) {
    if (peer[round].ok > 0) ratios.push_back(metric.of(own[round]) / metric.of(peer[round]));
  }
  return spread_of(ratios);
}

nlohmann::ordered_json bench_latency_json(const Histogram& micros) {
  return {{"count", micros.count()},         {"mean_us", micros.mean()},
          {"p50_us", micros.quantile(0.5)},  {"p90_us", micros.quantile(0.9)},
          {"p99_us", micros.quantile(0.99)}, {"p999_us", micros.quantile(0.999)},
          {"max_us", micros.max()}};
}

nlohmann::ordered_json app_result_json(const BenchResult& run) {
  nlohmann::ordered_json requests = nlohmann::ordered_json::object();
  for (const auto& [name, micros] : run.latency.by_request) {
    requests[std::string(name)] = bench_latency_json(micros);
  }
  return {{"wrong", run.wrong}, {"requests", requests}};
}

nlohmann::ordered_json spread_json(const Spread& spread) {
  return {{"median", spread.median}, {"min", spread.min}, {"max", spread.max}};
}

nlohmann::ordered_json bench_runs_json(const BenchRounds& rounds) {
  nlohmann::ordered_json json{{"generator_limited", is_generator_limited(rounds)}};
  nlohmann::ordered_json runs;
  for (const BenchResult& run : rounds) {
    runs.push_back({{"ok", run.ok},
                    {"failed", run.failed},
                    {"unknown", run.unknown},
                    {"declined", run.declined},
                    {"not_found", run.not_found},
                    {"never_sent", run.never_sent},
                    {"errors", run.errors}});
  }
  for (const BenchMetric& metric : {kBenchRate, kBenchP50, kBenchP99, kBenchP999, kBenchReads,
                                    kBenchWrites, kBenchCpu, kBenchOwnCpu, kBenchLag}) {
    json[metric.field] = spread_json(spread_of(rounds, metric.of));
    for (std::size_t i = 0; i < runs.size(); ++i) runs[i][metric.field] = metric.of(rounds[i]);
  }
  json["runs"] = std::move(runs);
  return json;
}

nlohmann::ordered_json bench_systems_json(const std::vector<BenchSystem>& systems,
                                          const std::vector<BenchRounds>& runs) {
  nlohmann::ordered_json json;
  for (std::size_t own = 0; own < systems.size(); ++own) {
    nlohmann::ordered_json& result = json[systems[own].label()] = bench_runs_json(runs[own]);
    for (std::size_t peer = 0; peer < systems.size(); ++peer) {
      if (!systems[own].is_compared_with(systems[peer])) continue;
      result["ratio_to"][systems[peer].label()] = spread_json(rate_ratio(runs[own], runs[peer]));
    }
  }
  return json;
}

void BenchErrors::add(const BenchRounds& runs) {
  for (const BenchResult& run : runs) {
    for (const auto& [message, count] : run.errors) counts_[message] += count;
  }
}

void BenchErrors::describe(const std::string& system, std::vector<std::string>& lines) const {
  if (counts_.empty()) return;
  const auto most =
      std::ranges::max_element(counts_, {}, [](const auto& entry) { return entry.second; });
  lines.push_back(system + " had errors, most often (" + std::to_string(most->second) +
                  " times): " + most->first);
}

}  // namespace capstan::lab
