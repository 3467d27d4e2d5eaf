#include "lab/report/workload_report.h"

#include <algorithm>

#include "core/util/version.h"
#include "lab/report/formatted.h"
#include "lab/report/scorecard.h"
#include "node/config/terminal.h"

namespace capstan::lab {
namespace {

using DeploymentCell = std::function<std::string(const WorkloadFigures&)>;

// A table with one column per deployment.
class DeploymentTable {
 public:
  explicit DeploymentTable(const WorkloadReport& report) : columns_(report.columns) {
    table_.columns.emplace_back();
    for (const auto& column : columns_)
      table_.columns.push_back(deployment_label(column.deployment));
  }
  void heading(const std::string& text) { table_.rows.push_back({text}); }
  void row(const std::string& label, const DeploymentCell& cell) {
    table_.rows.push_back({"  " + label});
    for (const auto& column : columns_) table_.rows.back().push_back(cell(column));
  }
  void count(const std::string& label,
             const std::function<std::uint64_t(const WorkloadFigures&)>& cell) {
    row(label, [&](const auto& f) { return std::to_string(cell(f)); });
  }
  const ReportTable& table() const { return table_; }

 private:
  const std::vector<WorkloadFigures>& columns_;
  ReportTable table_;
};

bool uses_type(const WorkloadReport& report, ValueType type) {
  return std::ranges::count(report.workload.data, type, &Dataset::type) > 0;
}

void add_outcome_rows(const WorkloadReport& report, DeploymentTable& table) {
  const WorkloadFigures& first = report.columns.front();
  for (std::size_t i = 0; i < first.invariants.size(); ++i) {
    table.heading("Invariant: " + first.invariants[i].invariant.name);
    table.count("violations", [&](const auto& f) { return f.invariants[i].violations.operations; });
    table.count("keys affected", [&](const auto& f) { return f.invariants[i].violations.keys; });
  }
  CompletionCounts WorkloadFigures::* counts = &WorkloadFigures::writes;
  const auto completed = [&](const std::string& label, Completion completion) {
    table.count(label, [&](const auto& f) { return (f.*counts).of(completion); });
  };
  table.heading("Writes: " + std::to_string(first.writes.attempted));
  completed("acknowledged", Completion::kAcknowledged);
  table.count("  and later lost", &WorkloadFigures::lost_updates);
  if (uses_type(report, ValueType::kBounded)) {
    completed("declined: not enough left", Completion::kDeclined);
    completed("refused: no local rights", Completion::kNoRights);
  }
  completed("refused: unavailable", Completion::kRefused);
  completed("outcome unknown", Completion::kUnknown);
  counts = &WorkloadFigures::reads;
  table.heading("Reads: " + std::to_string(first.reads.attempted));
  completed("answered", Completion::kAcknowledged);
  completed("refused: unavailable", Completion::kRefused);
  completed("no answer", Completion::kUnknown);
  if (report.columns.back().stale.reads == 0) return;
  table.row("stale register reads",
            [](const auto& f) { return part_of(f.stale.stale, f.stale.reads); });
}

void add_latency_rows(const WorkloadReport& report, DeploymentTable& table) {
  for (const auto phase : {&WorkloadFigures::healthy, &WorkloadFigures::faulted}) {
    const bool healthy = phase == &WorkloadFigures::healthy;
    if (!healthy && report.workload.faults.empty()) continue;
    table.heading(healthy ? "Healthy latency" : "Latency during faults");
    for (const auto kind : {&ReadWriteLatency::writes, &ReadWriteLatency::reads}) {
      const std::string name = kind == &ReadWriteLatency::writes ? "write" : "read";
      table.row(name + " p50",
                [&](const auto& f) { return duration_text(((f.*phase).latency.*kind).p50()); });
      for (std::uint32_t node = 0; healthy && node < report.plan.nodes; ++node) {
        const std::string region = report.plan.links.region_of(node);
        table.row(
            "  at " + node_name(node) + (region.empty() ? "" : ", " + region) +
                (node == report.plan.leader ? " (CP leader)" : ""),
            [&](const auto& f) { return duration_text((f.healthy.nodes[node].*kind).p50()); });
      }
      table.row(name + " p99",
                [&](const auto& f) { return duration_text(((f.*phase).latency.*kind).p99()); });
    }
  }
}

// The LWW deployment stores every key as a register, so all of its reads are measured.
const Visibility& lww_visibility(const WorkloadReport& report) {
  return report.columns[1].healthy.visibility;
}

// Merges neighbouring buckets with equal probability.
ReportTable lww_visibility_table(const WorkloadReport& report) {
  std::vector<VisibilityBucket> merged;
  for (const VisibilityBucket& bucket : lww_visibility(report).buckets) {
    if (merged.empty() || merged.back().probability() != bucket.probability())
      merged.push_back({.from = bucket.from});
    merged.back().to = bucket.to;
    merged.back().reads += bucket.reads;
    merged.back().stale += bucket.stale;
  }
  ReportTable table{.columns = {"Time since a remote write (AP LWW, healthy)", "reads", "stale"}};
  for (const VisibilityBucket& bucket : merged) {
    table.rows.push_back(
        {"  " + duration_text(bucket.from) + " to " + duration_text(bucket.to),
         std::to_string(bucket.reads),
         std::to_string((200 * bucket.stale + bucket.reads) / (2 * bucket.reads)) + " %"});
  }
  return table;
}

std::string deployment_summary(const WorkloadFigures& f) {
  std::vector<std::string> clauses;
  for (const InvariantResult& result : f.invariants) {
    const std::uint64_t count = result.violations.operations;
    const std::string name = '"' + result.invariant.name + '"';
    clauses.push_back(count == 0
                          ? "kept " + name
                          : "violated " + name +
                                (count == 1 ? " once" : ' ' + std::to_string(count) + " times"));
  }
  if (clauses.empty())
    clauses.push_back("lost " + std::to_string(f.lost_updates) + " of " +
                      std::to_string(f.writes.of(Completion::kAcknowledged)) +
                      " acknowledged writes");
  clauses.push_back("refused " + std::to_string(f.writes.refusals() + f.reads.refusals()) + " of " +
                    std::to_string(f.writes.attempted + f.reads.attempted) + " operations");
  return deployment_label(f.deployment) + ' ' + node::listed(clauses) + '.';
}

std::vector<std::string> violation_examples(const WorkloadFigures& f) {
  std::vector<std::string> lines;
  for (const InvariantResult& result : f.invariants) {
    if (result.violations.operations > 0)
      lines.push_back("Worst key in " + deployment_label(f.deployment) + ": " +
                      result.violations.example + '.');
  }
  return lines;
}

// Empty if the workload has no such operation.
std::string read_modify_write_note(const Workload& workload) {
  const bool used = std::ranges::any_of(workload.data, [](const Dataset& data) {
    return data.weight(WorkloadAction::kReadModifyWrite) > 0;
  });
  return used ? "A read-modify-write is a get and a put, so it is not atomic in either mode. In "
                "CP, compare-and-set would prevent its lost updates."
              : "";
}

std::string timed_fault_text(const TimedFault& fault, const PlanOptions& plan) {
  return (fault.kind == Fault::kCut ? "partition " : "") +
         fault_text(fault.kind, *parse_sides(fault.nodes, plan.nodes));
}

SeriesColor deployment_color(const WorkloadFigures& f) {
  return std::array{SeriesColor::kCp, SeriesColor::kAp,
                    SeriesColor::kGreen}[static_cast<std::size_t>(f.deployment)];
}

LineChart served_operations_chart(const WorkloadReport& report) {
  const double step = in_seconds(report.plan.load_end) / kWorkloadTimelineSteps;
  LineChart chart{.title = "Operations served",
                  .caption = "Reads and writes of all nodes that were acknowledged or declined.",
                  .x = {.label = "Time", .unit = "s"},
                  .y = {.label = "Operations per second"}};
  for (const WorkloadFigures& f : report.columns) {
    LineSeries series{.name = deployment_label(f.deployment),
                      .color = deployment_color(f),
                      .dashed = f.deployment == Deployment::kApCrdt};
    for (std::size_t i = 0; i < f.served.size(); ++i)
      series.points.push_back(
          {(static_cast<double>(i) + 0.5) * step, static_cast<double>(f.served[i]) / step});
    chart.series.push_back(std::move(series));
  }
  for (const TimedFault& fault : report.workload.faults)
    chart.shaded.push_back(
        {in_seconds(fault.at), in_seconds(fault.until), timed_fault_text(fault, report.plan)});
  return chart;
}

std::string lww_visibility_html(const WorkloadReport& report) {
  LineSeries series{.name = "AP LWW", .color = SeriesColor::kAp, .markers = true};
  for (const VisibilityBucket& bucket : lww_visibility(report).buckets) {
    series.points.push_back({static_cast<double>(bucket.from + bucket.to) / 2 / kMillisecond,
                             100 * bucket.probability()});
  }
  if (series.points.empty()) return "";
  return chart_figure({.title = "Probability of a stale read (t-visibility)",
                       .caption = "Healthy reads of a key whose latest write went to another node.",
                       .x = {.label = "Time since the write", .unit = "ms", .logarithmic = true},
                       .y = {.label = "Stale reads", .unit = "%", .max = 100},
                       .series = {series}}) +
         report_table(lww_visibility_table(report));
}

std::vector<Headline> workload_headlines(const WorkloadReport& report) {
  std::vector<Headline> cards;
  const auto card = [&](const std::string& label, const DeploymentCell& cell) {
    cards.push_back({.label = label});
    for (const auto& f : report.columns)
      cards.back().values.push_back({deployment_label(f.deployment), cell(f), deployment_color(f)});
  };
  const auto& invariants = report.columns.front().invariants;
  for (std::size_t i = 0; i < invariants.size(); ++i) {
    card("Violations of \"" + invariants[i].invariant.name + '"',
         [&](const auto& f) { return std::to_string(f.invariants[i].violations.operations); });
  }
  if (invariants.empty())
    card("Lost writes", [](const auto& f) { return std::to_string(f.lost_updates); });
  card("Refused writes", [](const auto& f) { return std::to_string(f.writes.refusals()); });
  card("Refused reads", [](const auto& f) { return std::to_string(f.reads.refusals()); });
  card("Healthy write latency, p50",
       [](const auto& f) { return duration_text(f.healthy.latency.writes.p50()); });
  return cards;
}

}  // namespace

Verdict WorkloadReport::verdict() const {
  Verdict all = Verdict::kYes;
  for (const WorkloadFigures& column : columns) all = combine_verdicts(all, column.verdict);
  return all;
}

std::string links_text(const LinkLatency& links) {
  return (links.regions.empty() ? "round-trip time " : "round-trip times up to ") +
         flag_duration(links.longest()) + ", election timeout " +
         flag_duration(links.election_timeout());
}

std::vector<std::string> workload_setup(const Workload& workload, const PlanOptions& plan) {
  std::vector<std::string> lines{std::to_string(plan.nodes) + " nodes, " +
                                 std::to_string(*workload.rate) + " operations/s per node for " +
                                 flag_duration(plan.load_end)};
  if (plan.links.longest() > 0) lines.push_back(links_text(plan.links));
  for (const TimedFault& fault : workload.faults)
    lines.push_back(timed_fault_text(fault, plan) + " from " + seconds_text(fault.at) + " to " +
                    seconds_text(fault.until));
  if (workload.faults.empty()) lines.emplace_back("no fault");
  return lines;
}

std::string workload_text(const WorkloadReport& report) {
  DeploymentTable table(report);
  add_outcome_rows(report, table);
  add_latency_rows(report, table);
  std::string text = plain_table(table.table()) + '\n';
  if (!lww_visibility(report).buckets.empty())
    text += plain_table(lww_visibility_table(report)) + '\n';
  for (const WorkloadFigures& f : report.columns) text += plain_paragraph(deployment_summary(f));
  if (const std::string note = read_modify_write_note(report.workload); !note.empty())
    text += plain_paragraph(note);
  for (const WorkloadFigures& f : report.columns) {
    for (const std::string& line : violation_examples(f)) text += plain_paragraph(line);
    for (const std::string& line : f.warnings) text += plain_paragraph("Warning: " + line);
    for (const std::string& line : f.problems) text += "CHECK NOT PASSED: " + line + '\n';
  }
  return text;
}

std::string workload_html(const WorkloadReport& report) {
  ReportPage page{.title = "CP and AP: " + report.workload.name,
                  .subtitle = report.workload.description,
                  .failed = report.verdict() != Verdict::kYes,
                  .headlines = workload_headlines(report),
                  .lead_html = chart_figure(served_operations_chart(report)),
                  .command = report.plan.command,
                  .footer = "Capstan " + std::string(node::kVersion) + ", " + report.machine};
  for (const std::string& line : workload_setup(report.workload, report.plan))
    page.subtitle += (page.subtitle.empty() ? "" : "; ") + line;
  page.subtitle += "; " + report.machine;
  std::string notes;
  for (const WorkloadFigures& f : report.columns) {
    page.verdict += deployment_summary(f) + ' ';
    for (const std::string& line : f.problems) page.warnings.push_back("Check not passed: " + line);
    page.warnings.insert(page.warnings.end(), f.warnings.begin(), f.warnings.end());
    for (const std::string& line : violation_examples(f)) notes += report_paragraph(line);
  }
  page.verdict += read_modify_write_note(report.workload);
  if (report.columns.back().deployment == Deployment::kApCrdt) {
    notes += report_note(
        "CP and AP CRDT use the atomic commands of each data type. AP LWW keeps the data in "
        "last-writer-wins registers, which the client reads, changes and writes back.");
  }
  DeploymentTable outcomes(report), latency(report);
  add_outcome_rows(report, outcomes);
  add_latency_rows(report, latency);
  page.sections = {{"Outcomes", report_table(outcomes.table()) + notes},
                   {"Latency", report_table(latency.table())},
                   {"Staleness", lww_visibility_html(report)}};
  return report_page(page);
}

}  // namespace capstan::lab
