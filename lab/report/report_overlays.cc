#include "lab/report/report_overlays.h"

#include <algorithm>
#include <cmath>
#include <string>
#include <utility>

#include "lab/report/formatted.h"

namespace capstan::lab {
namespace {

using OverlayPoints = std::vector<LinePoint>;

// The second line is dashed, so that the first one stays visible where they coincide.
LineChart time_overlay(const RunRecord& record, std::string title, OverlayPoints cp,
                       OverlayPoints ap) {
  double end = in_seconds(record.cp.load_end);
  for (const OverlayPoints* points : {&cp, &ap}) {
    if (!points->empty()) end = std::max(end, points->back().x);
  }
  return {.title = std::move(title),
          .x = {.label = "Time", .unit = "s", .min = 0, .max = end},
          .series = {{.name = "CP", .points = std::move(cp)},
                     {.name = record.other(), .dashed = true, .points = std::move(ap)}},
          .shaded = fault_shading(record.cp)};
}

LineChart rate_overlay(const RunRecord& record, const Figures& figures, std::string title,
                       const char* unit, Throughput ModeFigures::* rate) {
  LineChart chart = time_overlay(record, std::move(title), (figures.cp.*rate).points(),
                                 (figures.ap.*rate).points());
  chart.y.unit = unit;
  return chart;
}

template <class PointsOf>
std::vector<LineSeries> phase_series(const RunRecord& record, const Figures& figures,
                                     const PointsOf& points_of) {
  std::vector<LineSeries> series;
  for (const bool is_cp : {true, false}) {
    const ModeFigures& mode = is_cp ? figures.cp : figures.ap;
    const std::string name = is_cp ? "CP" : record.other();
    const SeriesColor color = is_cp ? SeriesColor::kCp : SeriesColor::kAp;
    series.push_back({.name = mode.faults.empty() ? name : name + " healthy",
                      .color = color,
                      .points = points_of(mode.healthy)});
    if (mode.faults.empty()) continue;
    series.push_back({.name = name + " fault",
                      .color = color,
                      .dashed = true,
                      .points = points_of(mode.faulted)});
  }
  return series;
}

// The x axis counts nines, which gives the tail as much room as the median.
double percentile_position(std::uint32_t permille) {
  return std::log10(1000.0 / (1000 - permille));
}

LineChart latency_overlay(const RunRecord& record, const Figures& figures, std::string title,
                          Latency ReadWriteLatency::* kind) {
  const auto curve = [kind](const PhaseFigures& phase) {
    const Latency& latency = phase.latency.*kind;
    OverlayPoints points;
    for (std::uint32_t permille = 0; permille < 1000; permille += permille < 980 ? 10 : 1) {
      if (latency.count() * (1000 - permille) < 1000) break;  // too few samples to resolve it
      const Micros value = permille == 0 ? latency.sorted().front() : latency.at_permille(permille);
      points.push_back({percentile_position(permille), in_millis(std::max<Micros>(value, 1))});
    }
    return points;
  };
  return {.title = std::move(title),
          .caption = "Successful requests at all nodes, timed by the client.",
          .x = {.label = "Percentile",
                .ticks = {{percentile_position(500), "p50"},
                          {percentile_position(900), "p90"},
                          {percentile_position(990), "p99"},
                          {percentile_position(999), "p99.9"}}},
          .y = {.label = "Latency", .unit = "ms", .logarithmic = true},
          .series = phase_series(record, figures, curve)};
}

// Joins sparse buckets, because a share of one or two reads is noise.
OverlayPoints visibility_points(const PhaseFigures& phase) {
  constexpr double kReadsPerPoint = 20;
  double remaining = 0, reads = 0, stale = 0, age = 0;
  for (const VisibilityBucket& bucket : phase.visibility.buckets)
    remaining += static_cast<double>(bucket.reads);
  OverlayPoints points;
  for (const VisibilityBucket& bucket : phase.visibility.buckets) {
    const auto count = static_cast<double>(bucket.reads);
    reads += count;
    remaining -= count;
    stale += static_cast<double>(bucket.stale);
    age += count * in_millis(bucket.from + bucket.to) / 2;
    if (remaining > 0 && std::min(reads, remaining) < kReadsPerPoint) continue;
    points.push_back({age / reads, 100 * stale / reads});
    reads = stale = age = 0;
  }
  return points;
}

// Keeps the peak of each stretch of samples, and the last sample.
OverlayPoints divergence_points(const std::vector<DivergenceSample>& samples) {
  const std::size_t width = samples.size() / kChartPointsMax + 1;
  OverlayPoints points;
  for (std::size_t i = 0; i < samples.size(); ++i) {
    const LinePoint point{in_seconds(samples[i].at), static_cast<double>(samples[i].keys)};
    if (i % width == 0 || i + 1 == samples.size()) points.push_back(point);
    if (point.y > points.back().y) points.back() = point;
  }
  return points;
}

}  // namespace

std::vector<ShadedInterval> fault_shading(const WorkloadRun& run) {
  std::vector<ShadedInterval> intervals;
  intervals.reserve(run.faults.size());
  for (const FaultWindow& window : run.faults) {
    intervals.push_back({in_seconds(window.from), in_seconds(window.to),
                         (window.fault == Fault::kCut ? "partition: " : "") +
                             fault_text(window.fault, window.sides)});
  }
  return intervals;
}

LineChart write_rate_overlay(const RunRecord& record, const Figures& figures) {
  LineChart chart = rate_overlay(record, figures, "Writes accepted per second", "writes/s",
                                 &ModeFigures::write_rate);
  chart.caption = "Both systems were offered the same load.";
  if (!chart.shaded.empty()) chart.caption += " Queued writes cause a spike after an outage.";
  return chart;
}

LineChart read_rate_overlay(const RunRecord& record, const Figures& figures) {
  return rate_overlay(record, figures, "Reads answered per second", "reads/s",
                      &ModeFigures::read_rate);
}

LineChart stale_rate_overlay(const RunRecord& record, const Figures& figures) {
  LineChart chart =
      rate_overlay(record, figures, "Stale reads per second", "reads/s", &ModeFigures::stale_rate);
  chart.caption = "A stale read misses a write that was acknowledged before the read began.";
  return chart;
}

LineChart write_latency_overlay(const RunRecord& record, const Figures& figures) {
  return latency_overlay(record, figures, "Write latency distribution", &ReadWriteLatency::writes);
}

LineChart read_latency_overlay(const RunRecord& record, const Figures& figures) {
  return latency_overlay(record, figures, "Read latency distribution", &ReadWriteLatency::reads);
}

LineChart visibility_overlay(const RunRecord& record, const Figures& figures) {
  return {.title = "Probability of a stale read",
          .caption = "Reads of a key that was last written at another node (t-visibility).",
          .x = {.label = "Time since the write", .unit = "ms", .logarithmic = true},
          .y = {.label = "Stale reads", .unit = "%", .max = 100},
          .series = phase_series(record, figures, visibility_points)};
}

LineChart divergence_overlay(const RunRecord& record) {
  LineChart chart = time_overlay(record, "Keys that differ between replicas",
                                 divergence_points(record.cp.replicas.divergence),
                                 divergence_points(record.ap.replicas.divergence));
  chart.y.unit = "keys";
  chart.series[0].name += " behind";
  chart.series[1].name += record.plan.against_etcd ? " behind" : " diverged";
  chart.caption = "A CP replica that is behind serves old values only if a client asks for them.";
  return chart;
}

}  // namespace capstan::lab
