#include "lab/bench/bench_report.h"

#include <algorithm>
#include <nlohmann/json.hpp>

#include "lab/bench/bench_figures.h"
#include "lab/report/figure_table.h"
#include "lab/report/formatted.h"

namespace capstan::lab {
namespace {

std::string metric_with_unit(const BenchPoint& point, const BenchMetric& metric) {
  return median_text(point.runs, metric) + ' ' + metric.unit;
}

// Over 1% of the offered operations found no free place on a connection.
bool is_saturated(const BenchPoint& point) {
  return std::ranges::any_of(point.runs, [](const BenchResult& run) {
    return 100 * run.never_sent > run.latency.all.count();
  });
}

// At the real peak, requests queue. If latency has barely risen, more open requests would do more.
bool is_window_limited(const BenchCurve& curve) {
  return spread_of(curve.peak.runs, kBenchP50.of).median <
         1.25 * spread_of(curve.common.runs, kBenchP50.of).median;
}

std::string peak_text(const BenchCurve& curve) {
  return (is_window_limited(curve) ? "at least " : "") + metric_with_unit(curve.peak, kBenchRate);
}

SeriesColor bench_color(const BenchSystem& system) {
  if (system.name == "etcd") return SeriesColor::kGreen;
  if (system.name == "Redis") return SeriesColor::kPurple;
  if (system.peer) return SeriesColor::kAuto;
  if (system.store == BenchStore::kCp) return SeriesColor::kCp;
  return system.name == "AP" ? SeriesColor::kAp : SeriesColor::kPink;
}

LineChart bench_chart(const BenchSweep& sweep, const std::string& label,
                      const BenchMetric& metric) {
  LineChart chart{.title = label + " against throughput",
                  .x = {.label = "Throughput", .unit = kBenchRate.unit},
                  .y = {.label = label, .unit = metric.unit, .logarithmic = true}};
  const auto peak_of = [](const BenchCurve& curve) {
    return spread_of(curve.peak.runs, kBenchRate.of).median;
  };
  const auto [slowest, fastest] = std::ranges::minmax_element(sweep.curves, {}, peak_of);
  chart.x.logarithmic = peak_of(*fastest) > 4 * peak_of(*slowest);
  for (const BenchCurve& curve : sweep.curves) {
    LineSeries series{
        .name = curve.system.name, .color = bench_color(curve.system), .markers = true};
    for (const BenchPoint* point : curve.points()) {
      if (is_saturated(*point)) continue;  // its latency only reflects the length of the run
      const Spread y = spread_of(point->runs, metric.of);
      series.points.push_back(
          {spread_of(point->runs, kBenchRate.of).median, y.median, y.min, y.max});
    }
    chart.series.push_back(std::move(series));
  }
  return chart;
}

nlohmann::ordered_json bench_point_json(const BenchPoint& point) {
  nlohmann::ordered_json json{{"offered", point.offered}, {"saturated", is_saturated(point)}};
  json.update(bench_runs_json(point.runs));
  return json;
}

const BenchCurve& own_curve(const BenchSweep& sweep, BenchStore store) {
  return *std::ranges::find(sweep.curves, store,
                            [](const BenchCurve& curve) { return curve.system.store; });
}

std::string sweep_setup(const BenchSettings& settings) {
  const BenchPlan& plan = settings.plan;
  std::string text = bench_load_name(plan);
  if (plan.workload && !plan.workload->description.empty()) {
    text += " (" + plan.workload->description + ')';
  } else if (plan.operation == BenchOperation::kMixed) {
    text += " (" + std::to_string(plan.get_percent) + "% gets)";
  }
  text += ", " + bench_data_text(plan) + ", " + topology_text(settings.topology);
  if (plan.protocol == BenchProtocol::kBoth) return text + ", gRPC for registers, otherwise RESP";
  return text + (plan.protocol == BenchProtocol::kGrpc ? ", gRPC" : ", RESP");
}

std::string sweep_summary(const BenchSweep& sweep) {
  const BenchCurve &cp = own_curve(sweep, BenchStore::kCp), &ap = own_curve(sweep, BenchStore::kAp);
  return "CP reached " + peak_text(cp) + " and AP " + peak_text(ap) + ". With " +
         std::to_string(cp.common.offered) + " ops/s offered, the median latency was " +
         metric_with_unit(cp.common, kBenchP50) + " in CP and " +
         metric_with_unit(ap.common, kBenchP50) + " in AP.";
}

// What is equal between the systems, and what is not.
std::vector<std::string> sweep_conditions(const BenchSettings& settings, const BenchSweep& sweep) {
  const BenchPlan& plan = settings.plan;
  const auto durability = static_cast<std::size_t>(settings.topology.durability);
  constexpr const char* kSyncs[] = {"synced before each acknowledgement", "synced periodically",
                                    "never synced"};
  std::vector<std::string> lines{
      "Equal: the requests, the number of copies, a log that is " +
          std::string(kSyncs[durability]) + ", and " + std::to_string(plan.clients) + " x " +
          std::to_string(plan.inflight) + " open requests at most, " +
          (settings.leader ? "sent to one node (the leader, if any)" : "spread over the nodes") +
          ". The nodes and the load generator share this machine.",
      std::string("Not equal: CP acknowledges a write when a majority has it, and its reads are ") +
          (plan.serializable ? "local" : "linearizable") +
          ". AP acknowledges before it replicates, and its reads are local."};
  if (!plan.consistency.empty()) lines.back() = "Not equal: " + bench_levels_text(plan);
  for (const BenchCurve& curve : sweep.curves) {
    if (curve.system.is_capstan()) continue;
    lines.push_back(curve.system.conditions(settings.topology.durability));
  }
  lines.push_back("Each measurement lasts " + flag_duration(plan.duration) +
                  ". The peak is a closed loop. The other loads are open loops, whose latency "
                  "counts from the intended send time. CPU time is the sum over all nodes.");
  if (settings.repeat > 1)
    lines.back() +=
        " Figures are medians of " + std::to_string(settings.repeat) + " alternating rounds.";
  return lines;
}

void add_sweep_warnings(const BenchSweep& sweep, BenchContent& content) {
  std::vector<std::string>& lines = content.warnings;
  bool limited = false, saturated = false, declined = false;
  std::vector<const BenchRounds*> all;
  for (const BenchCurve& curve : sweep.curves) {
    for (const BenchPoint* point : curve.points()) all.push_back(&point->runs);
  }
  // Waiting for a CPU raises the latency at every load, which looks like too few open requests.
  const std::optional<std::string> busy = busy_machine_warning(all);
  if (busy) lines.push_back(*busy);
  for (const BenchCurve& curve : sweep.curves) {
    if (is_window_limited(curve)) {
      lines.push_back(
          "The number of open requests limited the peak of " + curve.system.name +
          (busy ? ", unless the other processes did." : ". Raise --clients or --inflight."));
    }
    BenchErrors errors;
    for (const BenchPoint* point : curve.points()) {
      errors.add(point->runs);
      limited = limited || is_generator_limited(point->runs);
      saturated = saturated || is_saturated(*point);
      declined = declined || std::ranges::any_of(point->runs, &BenchResult::declined);
    }
    errors.describe(curve.system.name, content.errors);
  }
  if (limited) lines.emplace_back(kGeneratorWarning);
  if (saturated)
    lines.emplace_back(
        "The system did not sustain the offered load in the rows marked S, so their latency is a "
        "lower bound.");
  if (declined)
    lines.emplace_back(
        "Bounded counters refused decrements. These count as completed operations; see "
        "\"declined\" in the JSON report.");
}

ReportTable sweep_table(const BenchSettings& settings, const BenchSweep& sweep) {
  ReportTable out{.columns = {"System", "Load", "ops/s", "p50 ms", "p99 ms", "p99.9 ms",
                              "CPU us/op", "Errors"}};
  if (settings.repeat > 1) out.columns.insert(out.columns.end(), {"ops/s range", "p99 range"});
  out.columns.emplace_back("Note");
  for (const BenchCurve& curve : sweep.curves) {
    for (const BenchPoint* point : curve.points()) {
      std::vector<std::string> row{curve.system.name, point->label()};
      for (const BenchMetric& metric : {kBenchRate, kBenchP50, kBenchP99, kBenchP999, kBenchCpu}) {
        row.push_back(median_text(point->runs, metric));
      }
      std::uint64_t not_ok = 0;
      for (const BenchResult& run : point->runs) not_ok += run.not_ok();
      row.push_back(std::to_string(not_ok));
      if (settings.repeat > 1) {
        for (const BenchMetric& metric : {kBenchRate, kBenchP99})
          row.push_back(spread_of(point->runs, metric.of).range(metric.decimals));
      }
      row.push_back(std::string(is_generator_limited(point->runs) ? "G" : "") +
                    (is_saturated(*point) ? "S" : ""));
      out.rows.push_back(std::move(row));
    }
  }
  return out;
}

nlohmann::ordered_json sweep_json(const BenchPlan& plan, const BenchSweep& sweep) {
  nlohmann::ordered_json out{{"op", bench_load_name(plan)},
                             {"data", bench_data_text(plan)},
                             {"consistency", to_text(plan.consistency)},
                             {"clients", plan.clients},
                             {"inflight", plan.inflight},
                             {"seconds", in_seconds(plan.duration)}};
  for (const BenchCurve& curve : sweep.curves) {
    nlohmann::ordered_json system{{"name", curve.system.name},
                                  {"version", curve.system.version},
                                  {"protocol", to_text(curve.system.protocol)},
                                  {"common", bench_point_json(curve.common)},
                                  {"peak", bench_point_json(curve.peak)}};
    for (const BenchPoint& point : curve.sweep) system["sweep"].push_back(bench_point_json(point));
    out["systems"].push_back(std::move(system));
  }
  return out;
}

ReportPage sweep_page(const BenchSweep& sweep, const LineChart& lead) {
  const BenchCurve& first = sweep.curves.front();
  FigureTable<BenchCurve> systems;
  for (const BenchCurve& curve : sweep.curves)
    systems.add_column(curve.system.name, curve, bench_color(curve.system));
  const auto card = [&](const std::string& label, BenchPoint BenchCurve::* point,
                        const BenchMetric& metric) {
    return systems.headline(label,
                            [&](const auto& f) { return metric_with_unit(f.*point, metric); });
  };
  std::vector<LineChart> latency{bench_chart(sweep, "p99 latency", kBenchP99),
                                 bench_chart(sweep, "p99.9 latency", kBenchP999)};
  if (const BenchLatency& seen = first.peak.runs.front().latency;
      seen.gets.count() > 0 && seen.puts.count() > 0) {
    latency.push_back(bench_chart(sweep, "Median read latency", kBenchReads));
    latency.push_back(bench_chart(sweep, "Median write latency", kBenchWrites));
  }
  return {
      .title = "CP and AP: throughput and latency",
      .verdict = sweep_summary(sweep),
      .headlines = {systems.headline("Peak throughput", peak_text),
                    card("p50 latency at " + first.common.label(), &BenchCurve::common, kBenchP50),
                    card("p99 latency at " + first.common.label(), &BenchCurve::common, kBenchP99),
                    card("CPU per operation at peak", &BenchCurve::peak, kBenchCpu)},
      .lead_html = chart_figure(lead),
      .sections = {{"Latency", chart_grid(latency)},
                   {"CPU", chart_figure(bench_chart(sweep, "CPU per operation", kBenchCpu))}}};
}

}  // namespace

BenchOutput bench_sweep_report(const BenchSettings& settings, const BenchSweep& sweep) {
  LineChart lead = bench_chart(sweep, "Median latency", kBenchP50);
  lead.caption =
      "Lower and further right is better. The last point of each curve is its closed-loop peak. "
      "Loads that a system did not sustain are omitted.";
  if (settings.repeat > 1) lead.caption += " Bars span the rounds.";
  BenchContent content{.kind = "bench_compare",
                       .page = sweep_page(sweep, lead),
                       .tables = {sweep_table(settings, sweep)},
                       .method = sweep_conditions(settings, sweep)};
  add_sweep_warnings(sweep, content);
  BenchOutput output = render_bench_report(settings, sweep.host, sweep_setup(settings),
                                           std::move(content), sweep_json(settings.plan, sweep));
  output.svg = line_chart_file(lead);
  return output;
}

}  // namespace capstan::lab
