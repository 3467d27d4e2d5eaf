#include <algorithm>
#include <nlohmann/json.hpp>
#include <utility>

#include "lab/bench/bench_app.h"
#include "lab/bench/bench_figures.h"
#include "lab/bench/bench_tables.h"
#include "lab/report/formatted.h"
#include "net/io/uv_timer.h"

namespace capstan::lab {
namespace {

// One interval of a run.
struct TrendPoint {
  double end_seconds = 0, per_second = 0, p999_ms = 0, max_ms = 0, not_ok = 0;
  double memory_mib = 0, disk_mib = 0;
};
using Trend = std::vector<TrendPoint>;

struct TrendFigure {
  const char* field;  // in JSON
  const char* label;
  int decimals;
  double TrendPoint::* of;
  bool has_chart = false;
};
constexpr TrendFigure kTrendFigures[] = {
    {"end_seconds", "Until s", 1, &TrendPoint::end_seconds},
    {"per_second", "ops/s", 0, &TrendPoint::per_second, true},
    {"p999_ms", "p99.9 ms", 2, &TrendPoint::p999_ms, true},
    {"max_ms", "Max ms", 2, &TrendPoint::max_ms},
    {"not_ok", "Errors", 0, &TrendPoint::not_ok},
    {"memory_mib", "Memory MiB", 0, &TrendPoint::memory_mib, true},
    {"disk_mib", "Disk MiB", 0, &TrendPoint::disk_mib, true},
};

class AppComparison {
 public:
  AppComparison(const BenchSettings& settings, const BenchProgress& progress)
      : settings_(settings),
        systems_(settings.systems),
        progress_(progress),
        runs_(systems_.size()),
        trends_(systems_.size()) {}

  Status measure(BenchTurn& turn);
  BenchOutput report(const BenchHost& host) const;

 private:
  ReportTable summary() const;
  ReportTable ratios() const;
  ReportTable requests() const;
  ReportTable trend_table() const;
  std::vector<LineChart> charts() const;
  nlohmann::ordered_json json() const;

  const BenchSettings& settings_;
  const std::vector<BenchSystem>& systems_;
  const BenchProgress& progress_;
  std::vector<BenchRounds> runs_;           // by system
  std::vector<std::vector<Trend>> trends_;  // by system, then by round
};

Status AppComparison::measure(BenchTurn& turn) {
  constexpr double kMebibyte = 1024 * 1024;
  Trend& trend = trends_[turn.system].emplace_back();
  std::uint64_t memory_bytes = 0;
  const auto sample = [&] {  // BenchTurn::measure() reports a node that has ended
    for (const NodeUsage& node : turn.servers.usage().value_or(std::vector<NodeUsage>())) {
      memory_bytes = std::max(memory_bytes, node.anonymous_bytes);
    }
  };
  net::Timer sampler(turn.loop.events());
  turn.plan.before_warmup = [&] {
    trend.clear();  // a run without a reply is repeated
    sampler.every(100 * kMillisecond, sample);
  };
  turn.plan.on_part = [&](const BenchPart& part) {
    sample();
    const bool has_replies = part.latency.count() > 0;
    trend.push_back({.end_seconds = part.from + part.seconds,
                     .per_second = static_cast<double>(part.latency.count()) / part.seconds,
                     .p999_ms = has_replies ? quantile_ms(part.latency, 0.999) : kNotMeasured,
                     .max_ms = has_replies ? quantile_ms(part.latency, 1) : kNotMeasured,
                     .not_ok = static_cast<double>(part.not_ok),
                     .memory_mib = static_cast<double>(std::exchange(memory_bytes, 0)) / kMebibyte,
                     .disk_mib = static_cast<double>(turn.servers.disk_bytes()) / kMebibyte /
                                 settings_.topology.nodes});
    progress_(formatted("[round %zu/%u] %-18s %6.1f s: %7.0f ops/s", trends_[turn.system].size(),
                        settings_.repeat, systems_[turn.system].label().c_str(),
                        trend.back().end_seconds, trend.back().per_second));
  };
  BenchRequests unused(turn.plan);
  Result<BenchResult> result = turn.measure(unused);
  if (!result) return std::unexpected(result.error());
  runs_[turn.system].push_back(std::move(*result));
  return {};
}

ReportTable AppComparison::summary() const {
  ReportTable table{.caption = "The whole run", .columns = {"Figure"}};
  for (const BenchSystem& system : systems_) table.columns.push_back(system.label());
  const auto add = [&](const char* label, const auto& text) {
    table.rows.push_back({label});
    for (const BenchRounds& rounds : runs_) table.rows.back().push_back(text(rounds));
  };
  const auto median = [&](const char* label, const BenchMetric& metric) {
    add(label, [&](const BenchRounds& rounds) { return median_text(rounds, metric); });
  };
  const auto total = [&](const char* label, auto count) {
    add(label, [&](const BenchRounds& rounds) {
      std::uint64_t sum = 0;
      for (const BenchResult& run : rounds) sum += run.*count;
      return std::to_string(sum);
    });
  };
  median("ops/s", kBenchRate);
  median("p50 ms", kBenchP50);
  median("p99 ms", kBenchP99);
  median("p99.9 ms", kBenchP999);
  median("CPU us per operation", kBenchCpu);
  median("Generator us per operation", kBenchOwnCpu);
  total("Refused", &BenchResult::failed);
  total("Unknown outcome", &BenchResult::unknown);
  total("Wrong replies", &BenchResult::wrong);
  if (settings_.plan.rate > 0) total("Never sent", &BenchResult::never_sent);
  if (settings_.plan.app->expires) total("Misses", &BenchResult::not_found);
  return table;
}

ReportTable AppComparison::ratios() const {
  ReportTable table{.caption = "Relative to each peer",
                    .columns = {"Systems", "Throughput", "p99.9", "CPU per operation"}};
  for (std::size_t own = 0; own < systems_.size(); ++own) {
    for (std::size_t peer = 0; peer < systems_.size(); ++peer) {
      if (!systems_[own].is_compared_with(systems_[peer])) continue;
      table.rows.push_back({systems_[own].label() + " / " + systems_[peer].label()});
      for (const BenchMetric& metric : {kBenchRate, kBenchP999, kBenchCpu}) {
        table.rows.back().push_back(
            figure_digits(metric_ratio(runs_[own], runs_[peer], metric).median, 2));
      }
    }
  }
  return table;
}

ReportTable AppComparison::requests() const {
  ReportTable table{
      .caption = "Latency by request",
      .columns = {"System", "Request", "Count", "p50 ms", "p99 ms", "p99.9 ms", "Max ms"},
      .text_columns = 2};
  for (std::size_t system = 0; system < systems_.size(); ++system) {
    std::map<std::string_view, Histogram> merged;
    for (const BenchResult& run : runs_[system]) {
      for (const auto& [name, micros] : run.latency.by_request) merged[name].merge(micros);
    }
    for (const auto& [name, micros] : merged) {
      table.rows.push_back(
          {systems_[system].label(), std::string(name), std::to_string(micros.count())});
      for (const double quantile : {0.5, 0.99, 0.999, 1.0}) {
        table.rows.back().push_back(figure_digits(quantile_ms(micros, quantile), 2));
      }
    }
  }
  return table;
}

ReportTable AppComparison::trend_table() const {
  ReportTable table{.caption = "Trend", .columns = {"System"}};
  for (const TrendFigure& figure : kTrendFigures) table.columns.emplace_back(figure.label);
  for (std::size_t system = 0; system < systems_.size(); ++system) {
    for (const TrendPoint& point : trends_[system].back()) {
      table.rows.push_back({systems_[system].label()});
      for (const TrendFigure& figure : kTrendFigures) {
        table.rows.back().push_back(figure_digits(point.*figure.of, figure.decimals));
      }
    }
  }
  return table;
}

std::vector<LineChart> AppComparison::charts() const {
  std::vector<LineChart> charts;
  for (const TrendFigure& figure : kTrendFigures) {
    if (!figure.has_chart) continue;
    LineChart chart{.title = figure.label, .x = {.label = "Time", .unit = "s"}};
    for (std::size_t index = 0; index < systems_.size(); ++index) {
      const BenchSystem& system = systems_[index];
      LineSeries series{.name = system.label(), .dashed = system.peer, .markers = true};
      if (system.is_capstan()) {
        series.color = system.store == BenchStore::kCp ? SeriesColor::kCp : SeriesColor::kAp;
      } else {
        series.color = index % 2 == 0 ? SeriesColor::kGreen : SeriesColor::kPurple;
      }
      for (const TrendPoint& point : trends_[index].back()) {
        series.points.push_back({point.end_seconds, point.*figure.of});
      }
      chart.series.push_back(std::move(series));
    }
    charts.push_back(std::move(chart));
  }
  return charts;
}

nlohmann::ordered_json AppComparison::json() const {
  nlohmann::ordered_json results = bench_systems_json(systems_, runs_);
  for (std::size_t system = 0; system < systems_.size(); ++system) {
    for (std::size_t round = 0; round < settings_.repeat; ++round) {
      nlohmann::ordered_json& run = results[systems_[system].label()]["runs"][round];
      run.update(app_result_json(runs_[system][round]));
      for (const TrendPoint& point : trends_[system][round]) {
        nlohmann::ordered_json& item = run["trend"].emplace_back();
        for (const TrendFigure& figure : kTrendFigures) item[figure.field] = point.*figure.of;
      }
    }
  }
  const BenchPlan& plan = settings_.plan;
  return {{"app", plan.app->name},   {"seconds", in_seconds(plan.duration)},
          {"clients", plan.clients}, {"inflight", plan.inflight},
          {"rate", plan.rate},       {"key_bytes", nullptr},
          {"results", results}};
}

BenchOutput AppComparison::report(const BenchHost& host) const {
  const BenchPlan& plan = settings_.plan;
  BenchContent content{.kind = "bench_app",
                       .page = {.title = "Sustained load: " + bench_load_name(plan),
                                .lead_html = chart_grid(charts())},
                       .tables = {summary(), ratios(), requests(), trend_table()}};
  std::erase_if(content.tables, [](const ReportTable& table) { return table.rows.empty(); });
  std::vector<const BenchRounds*> all;
  all.reserve(runs_.size());
  for (const BenchRounds& rounds : runs_) all.push_back(&rounds);
  if (const auto busy = busy_machine_warning(all)) content.warnings.push_back(*busy);
  for (std::size_t system = 0; system < systems_.size(); ++system) {
    BenchErrors errors;
    errors.add(runs_[system]);
    errors.describe(systems_[system].label(), content.errors);
    if (is_generator_limited(runs_[system])) {
      content.warnings.push_back("The load generator could not keep up with " +
                                 systems_[system].label() + ", which may be faster than shown.");
    }
  }
  content.method = {
      std::string(plan.app->description),
      formatted("The load keeps up to %u requests open on each of %u connections for %s",
                plan.inflight, plan.clients, flag_duration(plan.duration).c_str()) +
          (plan.rate > 0 ? ", and offers " + std::to_string(plan.rate) + " per second." : "."),
      "Memory is the peak anonymous memory of the largest node. Disk is the mean of the nodes. CP "
      "and etcd keep one minute of history, unless --serve-flags sets another policy for CP."};
  if (settings_.repeat > 1) {
    content.method.emplace_back(
        "Counts and the latency by request cover all rounds. The trend shows the last round.");
  }
  if (!plan.consistency.empty()) content.method.push_back(bench_levels_text(plan));
  return render_bench_tables(settings_, host, std::move(content), json());
}

}  // namespace

Result<BenchOutput> compare_app(BenchLoop& loop, const BenchSettings& settings,
                                const BenchProgress& progress) {
  AppComparison comparison(settings, progress);
  const Result<BenchHost> host =
      run_bench_rounds(loop, settings, [&](BenchTurn& turn) { return comparison.measure(turn); });
  if (!host) return std::unexpected(host.error());
  return comparison.report(*host);
}

}  // namespace capstan::lab
