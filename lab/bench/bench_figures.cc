#include "lab/bench/bench_figures.h"

#include <algorithm>
#include <cmath>
#include <nlohmann/json.hpp>

#include "lab/report/formatted.h"

namespace capstan::lab {

RoundSpread spread_of(std::vector<double> values) {
  std::erase_if(values, [](double value) { return !std::isfinite(value); });
  if (values.empty()) return {};
  std::ranges::sort(values);
  return {(values[values.size() / 2] + values[(values.size() - 1) / 2]) / 2, values.front(),
          values.back()};
}

RoundSpread over_rounds(const std::vector<BenchResult>& runs, const BenchMetric& metric) {
  std::vector<double> values(runs.size());
  std::ranges::transform(runs, values.begin(), metric.of);
  return spread_of(std::move(values));
}

RoundSpread rate_ratio(const std::vector<BenchResult>& own, const std::vector<BenchResult>& peer) {
  std::vector<double> ratios;
  for (std::size_t round = 0; round < own.size(); ++round) {
    if (peer[round].ok > 0) ratios.push_back(own[round].per_second() / peer[round].per_second());
  }
  return spread_of(std::move(ratios));
}

std::string metric_digits(double value, const BenchMetric& metric) {
  return figure_digits(value, metric.decimals);
}

std::string figure_digits(double value, int decimals) {
  return std::isnan(value) ? "-" : formatted("%.*f", decimals, value);
}

nlohmann::ordered_json spread_json(const RoundSpread& spread) {
  return {{"median", spread.median}, {"min", spread.min}, {"max", spread.max}};
}

nlohmann::ordered_json bench_runs_json(const std::vector<BenchResult>& rounds) {
  nlohmann::ordered_json json{
      {"generator_limited", std::ranges::any_of(rounds, &BenchResult::generator_limited)}};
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
    json[metric.field] = spread_json(over_rounds(rounds, metric));
    for (std::size_t i = 0; i < runs.size(); ++i) runs[i][metric.field] = metric.of(rounds[i]);
  }
  json["runs"] = std::move(runs);
  return json;
}

void BenchErrors::add(const std::vector<BenchResult>& runs) {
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
