#include "lab/report/sweep.h"

#include <algorithm>
#include <charconv>
#include <cmath>
#include <nlohmann/json.hpp>

#include "core/util/ascii.h"
#include "core/util/version.h"
#include "lab/check/elements.h"
#include "lab/report/formatted.h"
#include "lab/report/scorecard.h"
#include "node/config/option_values.h"
#include "node/config/terminal.h"

namespace capstan::lab {
namespace {

constexpr SweepAxis kSweepAxes[] = {
    {SweepParameter::kRtt, "rtt", "Round-trip time", "ms", "0ms,20ms,40ms,80ms,160ms",
     "durations from 0ms to 500ms", kMillisecond, 0, double{kRttMax} / kMillisecond},
    {SweepParameter::kPartition, "partition", "Fault length", "s", "1s,2s,4s,8s",
     "durations from 200ms to 10m", kSecond, 0.2, 600},
    {SweepParameter::kSkew, "skew", "Zipfian exponent", "", "0,0.5,0.99,1.5", "numbers from 0 to 4",
     0, 0, kSkewMax},
    {SweepParameter::kNodes, "nodes", "Nodes", "", "3,5,7", "integers from 2 to 7", 0, 2,
     kLabNodesMax}};

std::optional<double> parse_sweep_value(const SweepAxis& axis, std::string_view text) {
  double value = -1;
  if (axis.unit_micros > 0) {
    value = static_cast<double>(node::parse_duration(text, axis.unit_micros).value_or(-1)) /
            static_cast<double>(axis.unit_micros);
  } else if (std::from_chars(text.begin(), text.end(), value).ptr != text.end()) {
    return std::nullopt;
  }
  if (axis.parameter == SweepParameter::kNodes && value != std::floor(value)) return std::nullopt;
  return value >= axis.min && value <= axis.max ? std::optional(value) : std::nullopt;
}

// Three significant digits, or all digits before the decimal point.
std::string sweep_number(double value) { return formatted(value >= 100 ? "%.0f" : "%.3g", value); }

// The name of a series in JSON.
std::string series_key(const std::string& series) {
  std::string key = ascii_lower(series);
  std::ranges::replace(key, ' ', '_');
  return key;
}

}  // namespace

std::string Sweep::value_text(std::size_t point) const {
  return formatted("%g", values[point]) + std::string(axis.unit);
}

std::expected<Sweep, std::string> parse_sweep(std::string_view text) {
  const std::size_t separator = text.find_first_of("=:");
  const auto* axis = std::ranges::find(kSweepAxes, node::trim_whitespace(text.substr(0, separator)),
                                       &SweepAxis::name);
  if (axis == std::end(kSweepAxes))
    return std::unexpected(
        "rtt, partition, skew or nodes, with optional values such as rtt=20ms,80ms");
  const std::unexpected accepted("at least two different " + std::string(axis->accepted) +
                                 ", such as " + std::string(axis->name) + '=' +
                                 std::string(axis->default_values));
  std::set<double> values;
  for (const std::string_view item :
       values_in(separator == std::string_view::npos ? axis->default_values
                                                     : text.substr(separator + 1))) {
    const std::optional<double> value = parse_sweep_value(*axis, node::trim_whitespace(item));
    if (!value) return accepted;
    values.insert(*value);
  }
  if (values.size() < 2) return accepted;
  return Sweep{*axis, {values.begin(), values.end()}};
}

// The figures of one cluster in one run.
struct SweepReport::Sample {
  std::string series;
  ComparedLevel level = {};
  ReadWriteLatency healthy = {};
  StaleReads stale = {};
  std::uint64_t lost = 0;
  ReadWriteCounts outcomes = {};
  std::vector<InvariantResult> invariants = {};
};

SweepReport::SweepReport(Sweep sweep, PlanOptions plan, std::uint32_t seeds, std::string machine)
    : sweep_(std::move(sweep)),
      plan_(std::move(plan)),
      seeds_(seeds),
      machine_(std::move(machine)) {}

void SweepReport::add(std::size_t point, const RunRecord& record, const Figures& figures) {
  for (const WorkloadRun* run : {&record.cp, &record.ap}) {
    const ModeFigures& f = run == &record.cp ? figures.cp : figures.ap;
    const StaleReads stale{f.healthy.stale.reads + f.faulted.stale.reads,
                           f.healthy.stale.stale + f.faulted.stale.stale};
    this->record(point, {record.name_of(*run), run->deployment.level, f.healthy.latency, stale,
                         f.accounts.lost, count_outcomes(run->history)});
  }
  verdict_ = combine_verdicts(verdict_, figures.verdict);
  if (figures.verdict != Verdict::kYes)
    note(point, record.plan.seed, broken_promises(record, figures));
  for (const std::string& warning : figures.warnings) note(point, record.plan.seed, warning);
}

void SweepReport::add(std::size_t point, const WorkloadReport& report) {
  for (const WorkloadFigures& f : report.columns) {
    record(point, {f.deployment.label(),
                   f.deployment.level,
                   f.healthy.latency,
                   f.stale,
                   f.lost.operations,
                   {f.writes, f.reads},
                   f.invariants});
    for (const std::string& problem : f.problems) note(point, report.plan.seed, problem);
    for (const std::string& warning : f.warnings) note(point, report.plan.seed, warning);
  }
  verdict_ = combine_verdicts(verdict_, report.verdict());
}

void SweepReport::note(std::size_t point, std::uint64_t seed, const std::string& message) {
  warnings_.push_back(std::string(sweep_.axis.name) + '=' + sweep_.value_text(point) + ", seed " +
                      std::to_string(seed) + ": " + message);
}

void SweepReport::record(std::size_t point, const Sample& sample) {
  std::vector<std::string>& names = series_by_level_[sample.level];
  if (std::ranges::count(names, sample.series) == 0) names.push_back(sample.series);
  // A negative value or a zero divisor means that the run did not measure the figure.
  const auto put = [&](const Metric& which, auto value, std::uint64_t divisor = 1) {
    auto metric = std::ranges::find(metrics_, which.key, &Metric::key);
    if (metric == metrics_.end()) metric = metrics_.insert(metric, which);
    auto curve = std::ranges::find(metric->curves, sample.series, &Curve::series);
    if (curve == metric->curves.end()) curve = metric->curves.insert(curve, Curve{sample.series});
    const auto number = static_cast<double>(value);
    if (number >= 0 && divisor > 0)
      curve->samples[point].push_back(number / static_cast<double>(divisor));
  };
  for (const auto& [invariant, dataset, violations] : sample.invariants) {
    put({"violations_" + dataset, "Violations of \"" + invariant.name + '"', ""},
        violations.operations);
  }
  const auto& [writes, reads] = sample.outcomes;
  put({"lost_writes", "Lost writes", ""}, sample.lost);
  put({"unserved", "Unserved operations", ""}, writes.not_ok() + reads.not_ok());
  put({"refused_writes", "Refused writes", ""}, writes.failed);
  put({"refused_reads", "Refused reads", ""}, reads.failed);
  put({"stale_reads_percent", "Stale reads in the whole run", "%"}, 100 * sample.stale.stale,
      sample.stale.reads);
  put({"write_p50_ms", "Healthy write p50", "ms"}, sample.healthy.writes.p50(), kMillisecond);
  put({"write_p99_ms", "Healthy write p99", "ms"}, sample.healthy.writes.p99(), kMillisecond);
  put({"read_p50_ms", "Healthy read p50", "ms"}, sample.healthy.reads.p50(), kMillisecond);
}

LinePoint SweepReport::summary(const Curve& curve, std::size_t point) const {
  const Spread spread = spread_of(curve.samples.at(point));
  return {sweep_.values[point], spread.mean, spread.min, spread.max};
}

// The figures that are not zero throughout. A sweep of the round-trip time leads with latency.
std::vector<const SweepReport::Metric*> SweepReport::shown() const {
  std::vector<const Metric*> list;
  for (const Metric& metric : metrics_) {
    double highest = 0;
    for (const Curve& curve : metric.curves) {
      for (const auto& [point, samples] : curve.samples)
        highest = std::max(highest, std::ranges::max(samples));
    }
    const bool leads =
        sweep_.axis.parameter == SweepParameter::kRtt && metric.key == "write_p50_ms";
    if (highest > 0) list.insert(leads ? list.begin() : list.end(), &metric);
  }
  return list;
}

ReportTable SweepReport::table(const Metric& metric) const {
  ReportTable result{
      .caption = metric.title + (metric.unit.empty() ? "" : " (" + metric.unit + ')'),
      .columns = {"  " + std::string(sweep_.axis.name)}};
  for (const Curve& curve : metric.curves) result.columns.push_back(curve.series);
  for (std::size_t point = 0; point < sweep_.values.size(); ++point) {
    result.rows.push_back({"  " + sweep_.value_text(point)});
    for (const Curve& curve : metric.curves) {
      std::string& cell = result.rows.back().emplace_back("-");
      if (!curve.samples.contains(point)) continue;
      const LinePoint at = summary(curve, point);
      const std::string low = sweep_number(at.low), high = sweep_number(at.high);
      cell = sweep_number(at.y) + (low == high ? "" : " (" + low + '-' + high + ')');
    }
  }
  return result;
}

LineChart SweepReport::chart(const Metric& metric) const {
  LineChart result{
      .title = metric.title,
      .x = {.label = std::string(sweep_.axis.label), .unit = std::string(sweep_.axis.unit)},
      .y = {.label = metric.title, .unit = metric.unit}};
  for (const Curve& curve : metric.curves) {
    constexpr auto kColors = static_cast<std::size_t>(SeriesColor::kAuto);
    const std::size_t index = result.series.size();
    LineSeries series{.name = curve.series,
                      .color = static_cast<SeriesColor>(index % kColors),
                      .dashed = metric.curves.size() > kColors ? index >= kColors
                                                               : curve.series.ends_with("CRDT"),
                      .markers = true};
    for (const auto& [point, samples] : curve.samples)
      series.points.push_back(summary(curve, point));
    result.series.push_back(std::move(series));
  }
  return result;
}

std::string SweepReport::conclusion() const {
  std::vector<std::string> levels;
  levels.reserve(series_by_level_.size());
  for (const auto& [level, names] : series_by_level_)
    levels.push_back(std::string(to_text(level)) + " (" + node::listed(names) + ')');
  const std::string runs = std::to_string(sweep_.values.size() * seeds_) + " runs. ";
  return (verdict_ == Verdict::kYes  ? "All checks passed in "
          : verdict_ == Verdict::kNo ? "A check failed in some of the "
                                     : "A check was undecided in some of the ") +
         runs + "Consistency levels: " + node::listed(levels) + ". " +
         (seeds_ > 1
              ? "Each figure shows the mean and range of " + std::to_string(seeds_) + " seeds. "
              : "") +
         "Figures that are always zero are omitted.";
}

std::string SweepReport::text() const {
  std::string out;
  for (const Metric* metric : shown()) out += plain_table(table(*metric)) + '\n';
  for (const std::string& warning : warnings_) out += warning + '\n';
  return out + plain_paragraph(conclusion());
}

std::string SweepReport::json() const {
  using nlohmann::ordered_json;
  ordered_json out{{"v", 1},
                   {"kind", "sweep"},
                   {"sweep", sweep_.axis.name},
                   {"unit", sweep_.axis.unit},
                   {"values", sweep_.values},
                   {"first_seed", plan_.seed},
                   {"seeds", seeds_},
                   {"verdict", to_text(verdict_)},
                   {"warnings", warnings_},
                   {"command", plan_.command},
                   {"version", node::kVersion},
                   {"machine", machine_}};
  for (const auto& [level, names] : series_by_level_) {
    for (const std::string& name : names) out["levels"][series_key(name)] = to_text(level);
  }
  for (const Metric& metric : metrics_) {
    for (const Curve& curve : metric.curves) {
      for (const auto& [point, samples] : curve.samples) {
        const LinePoint at = summary(curve, point);
        out["figures"][metric.key][series_key(curve.series)].push_back({{"value", at.x},
                                                                        {"mean", at.y},
                                                                        {"min", at.low},
                                                                        {"max", at.high},
                                                                        {"samples", samples}});
      }
    }
  }
  return out.dump(1, ' ', false, ordered_json::error_handler_t::replace) + '\n';
}

std::string SweepReport::html() const {
  const std::size_t last = sweep_.values.size() - 1;
  ReportPage page{.title = "CP and AP: " + std::string(sweep_.axis.name) + " sweep",
                  .subtitle = std::string(sweep_.axis.label) + " from " + sweep_.value_text(0) +
                              " to " + sweep_.value_text(last) + "; " + machine_,
                  .verdict = conclusion(),
                  .failed = verdict_ != Verdict::kYes,
                  .warnings = warnings_,
                  .command = plan_.command,
                  .footer = "Capstan " + std::string(node::kVersion) + ", " + machine_};
  std::vector<LineChart> charts;
  std::string tables;
  for (const Metric* metric : shown()) {
    charts.push_back(chart(*metric));
    tables += report_table(table(*metric));
    Headline card{.label = metric->title,
                  .note = "at " + std::string(sweep_.axis.name) + '=' + sweep_.value_text(last)};
    for (const LineSeries& series : charts.back().series) {
      const bool measured = !series.points.empty() && series.points.back().x == sweep_.values[last];
      card.values.push_back(
          {series.name, measured ? sweep_number(series.points.back().y) + ' ' + metric->unit : "-",
           series.color});
    }
    if (page.headlines.size() < 4) page.headlines.push_back(std::move(card));
  }
  if (!charts.empty()) {
    page.lead_html = chart_figure(charts.front());
    charts.erase(charts.begin());
  }
  page.sections = {{"Curves", chart_grid(charts)}, {"Tables", tables}};
  return report_page(page);
}

}  // namespace capstan::lab
