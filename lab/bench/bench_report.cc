#include "lab/bench/bench_report.h"

#include <algorithm>
#include <nlohmann/json.hpp>

#include "lab/bench/bench_figures.h"
#include "lab/report/formatted.h"
#include "node/config/terminal.h"

namespace capstan::lab {
namespace {

std::string metric_with_unit(const BenchPoint& point, const BenchMetric& metric) {
  return metric_digits(over_rounds(point.runs, metric).median, metric) + ' ' + metric.unit;
}

bool is_generator_limited(const BenchPoint& point) {
  return std::ranges::any_of(point.runs, &BenchResult::generator_limited);
}

// Over 1% of the offered operations found no free place on a connection.
bool is_saturated(const BenchPoint& point) {
  return std::ranges::any_of(point.runs, [](const BenchResult& run) {
    return 100 * run.never_sent > run.latency.all.count();
  });
}

// At the real peak, requests queue. If latency has barely risen, more open requests would do more.
bool is_window_limited(const BenchCurve& curve) {
  return over_rounds(curve.peak.runs, kBenchP50).median <
         1.25 * over_rounds(curve.common.runs, kBenchP50).median;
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
    return over_rounds(curve.peak.runs, kBenchRate).median;
  };
  const auto [slowest, fastest] = std::ranges::minmax_element(sweep.curves, {}, peak_of);
  chart.x.logarithmic = peak_of(*fastest) > 4 * peak_of(*slowest);
  for (const BenchCurve& curve : sweep.curves) {
    LineSeries series{
        .name = curve.system.name, .color = bench_color(curve.system), .markers = true};
    for (const BenchPoint* point : curve.points()) {
      if (is_saturated(*point)) continue;  // its latency only reflects the length of the run
      const RoundSpread y = over_rounds(point->runs, metric);
      series.points.push_back(
          {over_rounds(point->runs, kBenchRate).median, y.median, y.min, y.max});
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

}  // namespace

std::string BenchReport::setup() const {
  const BenchPlan& plan = settings_.plan;
  const BenchTopology& topology = settings_.topology;
  std::string text = bench_load_name(plan);
  if (plan.workload && !plan.workload->description.empty()) {
    text += " (" + plan.workload->description + ')';
  } else if (plan.operation == BenchOperation::kMixed) {
    text += " (" + std::to_string(plan.get_percent) + "% gets)";
  }
  text += ", " + bench_data_text(plan) + ", " + std::to_string(topology.nodes) +
          "-node clusters, durability " + std::string(to_text(topology.durability));
  if (topology.links.longest() > 0) {
    text += (topology.links.regions.empty() ? ", RTT " : ", RTT up to ") +
            flag_duration(topology.links.longest());
  }
  if (plan.protocol == BenchProtocol::kBoth) return text + ", gRPC for registers, otherwise RESP";
  return text + (plan.protocol == BenchProtocol::kGrpc ? ", gRPC" : ", RESP");
}

std::string BenchReport::summary() const {
  if (has_errors()) return "Requests failed, so these figures are not comparable.";
  const BenchCurve &cp = own_curve(sweep_, BenchStore::kCp),
                   &ap = own_curve(sweep_, BenchStore::kAp);
  return "CP reached " + peak_text(cp) + " and AP " + peak_text(ap) + ". With " +
         std::to_string(cp.common.offered) + " ops/s offered, the median latency was " +
         metric_with_unit(cp.common, kBenchP50) + " in CP and " +
         metric_with_unit(ap.common, kBenchP50) + " in AP.";
}

std::vector<std::string> BenchReport::conditions() const {
  const BenchPlan& plan = settings_.plan;
  const auto durability = static_cast<std::size_t>(settings_.topology.durability);
  constexpr const char* kSyncs[] = {"synced before each acknowledgement", "synced periodically",
                                    "never synced"};
  std::vector<std::string> lines{
      "Equal: the requests, the number of copies, a log that is " +
          std::string(kSyncs[durability]) + ", and " + std::to_string(plan.clients) + " x " +
          std::to_string(plan.inflight) + " open requests at most, " +
          (settings_.leader ? "sent to one node (the leader, if any)" : "spread over the nodes") +
          ". The nodes and the load generator share this machine.",
      std::string("Not equal: CP acknowledges a write when a majority has it, and its reads are ") +
          (plan.serializable ? "local" : "linearizable") +
          ". AP acknowledges before it replicates, and its reads are local."};
  if (!plan.consistency.empty()) lines.back() = "Not equal: " + bench_levels_text(plan);
  for (const BenchCurve& curve : sweep_.curves) {
    if (curve.system.is_capstan()) continue;
    lines.push_back(curve.system.conditions(settings_.topology.durability));
  }
  lines.push_back("Each measurement lasts " + flag_duration(plan.duration) +
                  ". The peak is a closed loop. The other loads are open loops, whose latency "
                  "counts from the intended send time. CPU time is the sum over all nodes.");
  if (settings_.repeat > 1)
    lines.back() +=
        " Figures are medians of " + std::to_string(settings_.repeat) + " alternating rounds.";
  return lines;
}

std::vector<std::string> BenchReport::errors() const {
  std::vector<std::string> lines;
  for (const BenchCurve& curve : sweep_.curves) {
    BenchErrors errors;
    for (const BenchPoint* point : curve.points()) errors.add(point->runs);
    errors.describe(curve.system.name, lines);
  }
  return lines;
}

std::vector<std::string> BenchReport::warnings() const {
  std::vector<std::string> lines = errors();
  bool limited = false, saturated = false, declined = false;
  for (const BenchCurve& curve : sweep_.curves) {
    if (is_window_limited(curve)) {
      lines.push_back("The number of open requests limited the peak of " + curve.system.name +
                      ". Raise --clients or --inflight.");
    }
    for (const BenchPoint* point : curve.points()) {
      limited = limited || is_generator_limited(*point);
      saturated = saturated || is_saturated(*point);
      declined = declined || std::ranges::any_of(point->runs, &BenchResult::declined);
    }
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
  if (sweep_.host.data_in_memory) lines.emplace_back(kTmpfsWarning);
  return lines;
}

ReportTable BenchReport::table() const {
  ReportTable out{.columns = {"System", "Load", "ops/s", "p50 ms", "p99 ms", "p99.9 ms",
                              "CPU us/op", "Errors"}};
  if (settings_.repeat > 1) out.columns.insert(out.columns.end(), {"ops/s range", "p99 range"});
  out.columns.emplace_back("Note");
  for (const BenchCurve& curve : sweep_.curves) {
    for (const BenchPoint* point : curve.points()) {
      std::vector<std::string> row{curve.system.name, point->label()};
      for (const BenchMetric& metric : {kBenchRate, kBenchP50, kBenchP99, kBenchP999, kBenchCpu}) {
        row.push_back(metric_digits(over_rounds(point->runs, metric).median, metric));
      }
      std::uint64_t not_ok = 0;
      for (const BenchResult& run : point->runs) not_ok += run.failed + run.unknown;
      row.push_back(std::to_string(not_ok));
      if (settings_.repeat > 1) {
        for (const BenchMetric& metric : {kBenchRate, kBenchP99}) {
          const RoundSpread all = over_rounds(point->runs, metric);
          row.push_back(metric_digits(all.min, metric) + '-' + metric_digits(all.max, metric));
        }
      }
      row.push_back(std::string(is_generator_limited(*point) ? "G" : "") +
                    (is_saturated(*point) ? "S" : ""));
      out.rows.push_back(std::move(row));
    }
  }
  return out;
}

LineChart BenchReport::latency_chart() const {
  LineChart chart = bench_chart(sweep_, "Median latency", kBenchP50);
  chart.caption =
      "Lower and further right is better. The last point of each curve is its closed-loop peak. "
      "Loads that a system did not sustain are omitted.";
  if (settings_.repeat > 1) chart.caption += " Bars span the rounds.";
  return chart;
}

std::string BenchReport::text() const {
  std::string out = plain_paragraph(setup());
  ReportTable results = table();
  results.rows.insert(results.rows.begin(), results.columns);
  out += '\n' + node::aligned(results.rows, {1, 2, 3, 4, 5, 6, 7, 8, 9, 10}) + '\n';
  out += plain_paragraph(summary());
  for (const std::string& warning : warnings()) out += plain_paragraph("warning: " + warning);
  out += '\n';
  for (const std::string& condition : conditions()) out += plain_paragraph(condition);
  return out;
}

std::string BenchReport::json() const {
  const BenchPlan& plan = settings_.plan;
  nlohmann::ordered_json out{{"v", 1},
                             {"kind", "bench_compare"},
                             {"command", settings_.command},
                             {"machine", sweep_.host.machine},
                             {"op", bench_load_name(plan)},
                             {"data", bench_data_text(plan)},
                             {"nodes", settings_.topology.nodes},
                             {"durability", to_text(settings_.topology.durability)},
                             {"rtt_us", settings_.topology.links.longest()},
                             {"leader", settings_.leader},
                             {"consistency", to_text(plan.consistency)},
                             {"clients", plan.clients},
                             {"inflight", plan.inflight},
                             {"seconds", static_cast<double>(plan.duration) / kSecond},
                             {"repeat", settings_.repeat},
                             {"conditions", conditions()},
                             {"warnings", warnings()}};
  for (const BenchCurve& curve : sweep_.curves) {
    nlohmann::ordered_json system{{"name", curve.system.name},
                                  {"version", curve.system.version},
                                  {"protocol", to_text(curve.system.protocol)},
                                  {"common", bench_point_json(curve.common)},
                                  {"peak", bench_point_json(curve.peak)}};
    for (const BenchPoint& point : curve.sweep) system["sweep"].push_back(bench_point_json(point));
    out["systems"].push_back(std::move(system));
  }
  return out.dump(-1, ' ', false, nlohmann::json::error_handler_t::replace) + '\n';
}

std::string BenchReport::html() const {
  const BenchCurve& first = sweep_.curves.front();
  ReportPage page{.title = "CP and AP: throughput and latency",
                  .subtitle = setup(),
                  .verdict = summary(),
                  .failed = has_errors(),
                  .warnings = warnings(),
                  .lead_html = chart_figure(latency_chart()),
                  .command = settings_.command,
                  .footer = "Capstan " + first.system.version + ", " + sweep_.host.machine};
  const auto add_card = [&](const std::string& label, BenchPoint BenchCurve::* point,
                            const BenchMetric& metric) {
    Headline card{.label = label};
    for (const BenchCurve& curve : sweep_.curves) {
      card.values.push_back(
          {curve.system.name, metric_with_unit(curve.*point, metric), bench_color(curve.system)});
    }
    page.headlines.push_back(std::move(card));
  };
  add_card("Peak throughput", &BenchCurve::peak, kBenchRate);
  for (std::size_t i = 0; i < sweep_.curves.size(); ++i) {
    page.headlines.back().values[i].value = peak_text(sweep_.curves[i]);
  }
  add_card("p50 latency at " + first.common.label(), &BenchCurve::common, kBenchP50);
  add_card("p99 latency at " + first.common.label(), &BenchCurve::common, kBenchP99);
  add_card("CPU per operation at peak", &BenchCurve::peak, kBenchCpu);

  std::vector<LineChart> latency{bench_chart(sweep_, "p99 latency", kBenchP99),
                                 bench_chart(sweep_, "p99.9 latency", kBenchP999)};
  if (const BenchLatency& seen = first.peak.runs.front().latency;
      seen.gets.count() > 0 && seen.puts.count() > 0) {
    latency.push_back(bench_chart(sweep_, "Median read latency", kBenchReads));
    latency.push_back(bench_chart(sweep_, "Median write latency", kBenchWrites));
  }
  std::string method;
  for (const std::string& condition : conditions()) method += report_paragraph(condition);
  page.sections = {{"Latency", chart_grid(latency)},
                   {"CPU", chart_figure(bench_chart(sweep_, "CPU per operation", kBenchCpu))},
                   {"Results", report_table(table())},
                   {"Method", method}};
  return report_page(page);
}

std::string BenchReport::svg() const { return line_chart_file(latency_chart()); }

}  // namespace capstan::lab
