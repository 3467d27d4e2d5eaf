#include "lab/report/workload_charts.h"

#include <algorithm>
#include <array>
#include <cstdint>
#include <map>
#include <vector>

#include "lab/report/formatted.h"
#include "lab/report/report_plots.h"

namespace capstan::lab {
namespace {

LineSeries deployment_series(const Deployment& deployment) {
  const bool is_dashed = deployment.model == DataModel::kCrdt ||
                         deployment.level == ComparedLevel::kCpSession ||
                         deployment.level == ComparedLevel::kCpLocal;
  return {deployment.label(), deployment_color(deployment), is_dashed};
}

std::vector<ShadedInterval> faults_between(const WorkloadReport& report, Micros from, Micros to) {
  std::vector<ShadedInterval> shaded;
  for (const TimedFault& fault : report.workload.faults) {
    if (fault.at < to && fault.until > from)
      shaded.push_back(
          {in_seconds(fault.at), in_seconds(fault.until), timed_fault_text(fault, report.plan)});
  }
  return shaded;
}

}  // namespace

SeriesColor deployment_color(const Deployment& deployment) {
  using enum SeriesColor;
  // Two deployments share each colour, and the line of one is dashed.
  const bool is_crdt = deployment.model == DataModel::kCrdt;
  const std::array by_level{kCp,
                            kTeal,
                            kTeal,
                            kCp,
                            kPurple,
                            kGrey,
                            is_crdt ? kAp : kGreen,
                            kPink,
                            is_crdt ? kGreen : kAp};
  return by_level[std::to_underlying(deployment.level)];
}

std::string timed_fault_text(const TimedFault& fault, const PlanOptions& plan) {
  return (fault.kind == Fault::kCut ? "partition " : "") +
         fault_text(fault.kind, *parse_sides(fault.nodes, plan.nodes));
}

LineChart served_operations_chart(const WorkloadReport& report) {
  LineChart chart{.title = "Operations served",
                  .caption = "Reads and writes of all nodes that were acknowledged or declined.",
                  .x = {.label = "Time", .unit = "s"},
                  .y = {.label = "Operations per second"},
                  .shaded = faults_between(report, 0, report.plan.load_end)};
  for (const WorkloadFigures& column : report.columns) {
    LineSeries& series = chart.series.emplace_back(deployment_series(column.deployment));
    series.points = column.served.points(report.seeds());
  }
  return chart;
}

LineChart visibility_chart(const WorkloadFigures& column) {
  LineSeries series = deployment_series(column.deployment);
  series.markers = true;
  for (const VisibilityBucket& bucket : column.healthy.visibility.buckets)
    series.points.push_back({in_millis(bucket.from + bucket.to) / 2, 100 * bucket.probability()});
  return {.title = "Probability of a stale read (t-visibility)",
          .caption = "Healthy reads of a key whose latest write went to another node.",
          .x = {.label = "Time since the write", .unit = "ms", .logarithmic = true},
          .y = {.label = "Stale reads", .unit = "%", .max = 100},
          .series = {series}};
}

ReportTable visibility_table(const WorkloadFigures& column) {
  std::vector<VisibilityBucket> merged;
  for (const VisibilityBucket& bucket : column.healthy.visibility.buckets) {
    if (merged.empty() || merged.back().probability() != bucket.probability())
      merged.push_back({.from = bucket.from});
    merged.back().to = bucket.to;
    merged.back().reads += bucket.reads;
    merged.back().stale += bucket.stale;
  }
  ReportTable table{
      .columns = {"Time since a remote write (" + column.deployment.label() + ", healthy)", "reads",
                  "stale"}};
  for (const VisibilityBucket& bucket : merged) {
    table.rows.push_back(
        {"  " + duration_text(bucket.from) + " to " + duration_text(bucket.to),
         std::to_string(bucket.reads),
         std::to_string((200 * bucket.stale + bucket.reads) / (2 * bucket.reads)) + " %"});
  }
  return table;
}

std::string violation_html(const WorkloadReport& report, const Violations& violations) {
  std::vector<ExecutedOperation> causes = violations.causes;
  if (causes.empty()) return report_paragraph(violations.example);
  std::ranges::stable_sort(causes, {}, &Operation::start);
  const Micros first = causes.front().start,
               last = std::ranges::max(causes, {}, &Operation::end).end;
  const Micros margin = std::max((last - first) / 8, kMillisecond),
               from = std::max<Micros>(first - margin, 0);
  LineChart chart{.title = violations.example,
                  .x = {.label = "Time",
                        .unit = "s",
                        .min = in_seconds(from),
                        .max = in_seconds(last + margin)},
                  .y = node_axis(report.plan.nodes),
                  .shaded = faults_between(report, from, last + margin)};
  ReportTable table{.columns = {"Operation", "Node and time", "Requests and replies"},
                    .text_columns = 3};
  std::map<std::uint32_t, int> earlier;  // by node; they must not hide each other
  for (const ExecutedOperation& op : causes) {
    const std::string name = std::to_string(chart.series.size() + 1) + ". " + op.name;
    const double lane = node_lane(op.served_by) - 0.15 * (earlier[op.served_by]++ % 3);
    chart.series.push_back({.name = name,
                            .markers = true,
                            .points = {{in_seconds(op.start), lane}, {in_seconds(op.end), lane}}});
    table.rows.push_back(
        {name,
         node_name(op.served_by) +
             formatted(", %.4f to %.4f s", in_seconds(op.start), in_seconds(op.end)),
         op.transcript + " (" + std::string(capstan::to_text(op.outcome)) + ')'});
  }
  return chart_figure(chart) + report_table(table);
}

}  // namespace capstan::lab
