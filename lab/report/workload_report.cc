#include "lab/report/workload_report.h"

#include <algorithm>
#include <set>
#include <utility>

#include "lab/report/figure_table.h"
#include "lab/report/formatted.h"
#include "lab/report/markup.h"
#include "lab/report/workload_charts.h"
#include "lab/report/workload_decision.h"
#include "lab/report/workload_layout.h"
#include "lab/report/workload_search.h"
#include "node/config/addresses.h"
#include "node/config/option_values.h"
#include "node/config/options.h"
#include "node/config/terminal.h"

namespace capstan::lab {
namespace {

using DeploymentTable = FigureTable<WorkloadFigures>;

DeploymentTable deployment_table(const WorkloadReport& report) {
  DeploymentTable table;
  for (const WorkloadFigures& f : report.columns)
    table.add_column(f.deployment.label(), f, deployment_color(f.deployment));
  return table;
}

// "AP session LWW" and "AP local LWW" give "AP session, local LWW".
std::string joined_label(std::string label, const std::string& other) {
  const std::string model = other.substr(std::min(other.rfind(' '), other.size()));
  if (label.size() <= 3 || other.size() <= 3 || label[0] != other[0]) return label + ", " + other;
  if (label.ends_with(model)) label.resize(label.size() - model.size());
  return label + ',' + other.substr(2);
}

// Merges the lines of the levels whose cells are identical. The first cell is the label.
std::vector<node::TableRow> merge_identical(const WorkloadReport& report,
                                            const std::vector<node::TableRow>& lines) {
  std::vector<node::TableRow> merged;
  std::vector<std::pair<DataModel, node::TableRow>> seen;
  for (std::size_t i = 0; i < lines.size(); ++i) {
    const std::pair cells(report.columns[i].deployment.model,
                          node::TableRow(lines[i].begin() + 1, lines[i].end()));
    const auto at = static_cast<std::size_t>(std::ranges::find(seen, cells) - seen.begin());
    if (at < seen.size()) {
      merged[at][0] = joined_label(merged[at][0], lines[i][0]);
    } else {
      seen.push_back(cells);
      merged.push_back(lines[i]);
    }
  }
  return merged;
}

// With more than three deployments, each word of their names gets its own line, and the table is
// split to fit a terminal.
std::string deployment_text(const ReportTable& table) {
  constexpr std::size_t kColumnsMax = 7;
  const std::size_t count = table.columns.size() - 1;
  if (count <= 3) return plain_table(table);
  const std::size_t width = count <= kColumnsMax ? count : (count + 1) / 2;
  std::string text;
  for (std::size_t skipped = 0; skipped < count; skipped += width) {
    const std::size_t shown = std::min(width, count - skipped);
    std::vector<node::TableRow> rows;
    std::set<std::size_t> right;
    for (std::size_t i = 1; i <= shown; ++i) {
      right.insert(i);
      for (std::size_t line = 0;
           const std::string& word : node::split(table.columns[skipped + i], ' ')) {
        if (line == rows.size()) rows.emplace_back(shown + 1);
        rows[line++][i] = word;
      }
    }
    for (const node::TableRow& row : table.rows) {
      rows.push_back({row[0]});
      for (std::size_t i = 1; i <= shown && row.size() > 1; ++i)
        rows.back().push_back(row[skipped + i]);
    }
    text += (skipped > 0 ? "\n" : "") + node::aligned(rows, right);
  }
  return text;
}

void add_outcome_rows(const WorkloadReport& report, DeploymentTable& table) {
  const WorkloadFigures& first = report.columns.front();
  for (std::size_t i = 0; i < first.invariants.size(); ++i) {
    table.heading("Invariant: " + first.invariants[i].invariant.name);
    table.count("violations", [&](const auto& f) { return f.invariants[i].violations.operations; });
    table.count("keys affected", [&](const auto& f) { return f.invariants[i].violations.keys; });
  }
  table.heading("Operations: " + std::to_string(first.attempted()));
  table.count("unserved", &WorkloadFigures::unserved);
  table.count("retries", &WorkloadFigures::retries);
  table.count("served by another node", &WorkloadFigures::served_elsewhere);
  table.count("keys read", [](const auto& f) { return f.stale.reads; });
  table.count("  stale reads", [](const auto& f) { return f.stale.stale; });
  CompletionCounts WorkloadFigures::* counts = &WorkloadFigures::writes;
  const auto completed = [&](const std::string& label, Completion completion) {
    const auto count = [&](const auto& f) { return (f.*counts).of(completion); };
    const bool is_special = completion == Completion::kDeclined ||
                            completion == Completion::kNoRights ||
                            completion == Completion::kConflict;
    is_special ? table.count_if_any(label, count) : table.count(label, count);
  };
  table.heading("Writes: " + std::to_string(first.writes.total()));
  completed("acknowledged", Completion::kAcknowledged);
  table.count("  and later lost", [](const auto& f) { return f.lost.operations; });
  completed("declined", Completion::kDeclined);
  completed("refused: no local rights", Completion::kNoRights);
  completed("refused: conflicts", Completion::kConflict);
  completed("refused: unavailable", Completion::kRefused);
  completed("outcome unknown", Completion::kUnknown);
  counts = &WorkloadFigures::reads;
  table.heading("Reads: " + std::to_string(first.reads.total()));
  completed("answered", Completion::kAcknowledged);
  completed("declined", Completion::kDeclined);
  completed("refused: unavailable", Completion::kRefused);
  completed("no answer", Completion::kUnknown);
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

ReportTable spread_table(const WorkloadReport& report) {
  ReportTable table{.caption = report.seeds() == 1 ? ""
                                                   : "Per run: the range over " +
                                                         std::to_string(report.seeds()) + " seeds",
                    .columns = {"Level", "unsafe", "violations", "unserved", "stale reads",
                                "lost writes", "retries", "mean ms"},
                    .text_columns = 2};
  for (const WorkloadFigures& column : report.columns) {
    table.rows.push_back({column.deployment.label(), column.is_broken() ? "yes" : ""});
    for (const auto figure :
         {&RunSummary::violations, &RunSummary::unserved, &RunSummary::stale_reads,
          &RunSummary::lost_writes, &RunSummary::retries, &RunSummary::latency_ms}) {
      const Spread spread = spread_of(column.runs, figure);
      const int digits = figure == &RunSummary::latency_ms ? 1 : 0;
      const bool is_absent =
          spread.min < 0 || (figure == &RunSummary::violations && column.invariants.empty());
      table.rows.back().push_back(is_absent ? "-" : spread.range(digits));
    }
  }
  table.rows = merge_identical(report, table.rows);
  return table;
}

ReportTable guarantee_table(const WorkloadReport& report) {
  ReportTable table{.columns = {"Level", "Guarantee", "Verified"}, .text_columns = 3};
  for (const WorkloadFigures& f : report.columns) {
    table.rows.push_back(
        {f.deployment.label(), guarantee_name(f.deployment.level), verdict_word(f.guarantee)});
  }
  table.rows = merge_identical(report, table.rows);
  return table;
}

std::string client_assumptions(const WorkloadReport& report) {
  const ClientPolicy& client = report.workload.client;
  std::string text =
      std::array{"A client uses its nearest node, and fails over to the next nearest.",
                 "A client uses only its nearest node.",
                 "A client sends each operation to a random node, and fails over to the next one."}
          [std::to_underlying(client.routing)];
  if (client.routing != Routing::kPinned)
    text += client.reach == Reach::kAll
                ? " It reaches both sides of a partition."
                : " A partition cuts it off together with its nearest node.";
  text += " It waits " + flag_duration(client.timeout_on(report.plan.links)) +
          " for a reply, and retries with backoff for " +
          flag_duration(client.deadline_on(report.plan.links)) +
          ". It never repeats a write whose outcome is unknown. Latency includes the retries. ";
  text += report.workload.script.empty() ? "A read-modify-write" : "db.read_for_update";
  text += " uses compare-and-set in CP mode, and is not atomic in AP mode.";
  const auto loses_at_cp = [](const WorkloadFigures& f) {
    return f.deployment.mode() == Mode::kCp && f.lost.operations > 0;
  };
  if (std::ranges::any_of(report.columns, loses_at_cp))
    text +=
        " The lost writes of CP are lost updates of the application: an operation read a key, "
        "and then overwrote a newer value. The store applied every acknowledged write.";
  if (std::ranges::any_of(report.columns, &WorkloadFigures::lost_is_lower_bound))
    text += " Lost writes are a lower bound for commands other than SET and MSET.";
  if (report.workload.has_crdt_variant && report.workload.script.empty())
    text +=
        " CP and CRDT use the atomic commands of each type. LWW reads, changes and writes back a "
        "register.";
  return text;
}

// The column whose t-visibility is shown; null if there is none.
const WorkloadFigures* weakest_column(const WorkloadReport& report) {
  const auto weakest = std::ranges::max_element(report.columns, {},
                                                [](const auto& f) { return f.deployment.level; });
  return weakest->healthy.visibility.buckets.empty() ? nullptr : &*weakest;
}

std::string totals_caption(const WorkloadReport& report) {
  return "Totals of " + std::to_string(report.seeds()) + " seeds";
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
    clauses.push_back("lost " + std::to_string(f.lost.operations) + " of " +
                      std::to_string(f.writes.of(Completion::kAcknowledged)) +
                      " acknowledged writes");
  clauses.push_back("left " + part_of(f.unserved(), f.attempted()) + " operations unserved");
  clauses.push_back("had " + std::to_string(f.stale.stale) + " stale reads");
  return f.deployment.label() + ' ' + node::listed(clauses) + '.';
}

std::vector<std::string> report_warnings(const WorkloadReport& report) {
  std::vector<std::string> lines;
  std::set<std::string> refusals;
  for (const WorkloadFigures& f : report.columns) {
    if (!f.unsupported.empty() && refusals.insert(f.unsupported).second)
      lines.push_back(f.deployment.label() + " cannot run " + f.unsupported);
    if (f.search && f.search->is_complete && !f.violated().empty())
      lines.push_back("The search missed a violation that the measured runs found at " +
                      f.deployment.label() +
                      ". It can miss one at other levels too; raise --trials.");
    lines.insert(lines.end(), f.warnings.begin(), f.warnings.end());
  }
  return lines;
}

// Only the strongest level that violated an invariant is unfolded.
std::string violations_html(const WorkloadReport& report) {
  std::string html;
  std::set<std::string> shown;
  for (const WorkloadFigures& f : report.columns) {
    for (const auto& [invariant, dataset, violations] : f.requirements()) {
      if (violations.example.empty()) continue;
      html += folded_html(f.deployment.label() + " violated \"" + invariant.name + '"',
                          violation_html(report, violations), shown.insert(invariant.name).second);
    }
  }
  return html;
}

AnswerLayout::Level level_row(const WorkloadFigures& f, const Decision& decision) {
  using enum AnswerLayout::Level::State;
  const bool is_rejected = std::ranges::count(decision.rejected, &f) > 0;
  const std::string searched = &f != decision.tested    ? "not fully searched"
                               : !decision.gaps.empty() ? "the evidence is incomplete"
                               : f.search->coverage.unreached.empty()
                                   ? "passed the search"
                                   : "may be unsafe beyond the bounds of the search";
  return {f.deployment.label(),
          &f == decision.choice ? kAnswer
          : f.is_broken()       ? kUnsafe
                                : kIntact,
          f.unsupported.empty() ? spread_of(f.runs, &RunSummary::latency_ms).mean : -1,
          f.is_broken() || is_rejected
              ? rejection_reason(f)
              : formatted("%.1f %% unserved; ", percent_of(f.unserved(), f.attempted())) + searched,
          is_rejected};
}

AnswerLayout workload_layout(const WorkloadReport& report) {
  const Decision decision = decide(report);
  AnswerLayout layout{.answer = decision.text,
                      .warnings = decision.warnings,
                      .commands = decision.commands,
                      .has_cluster_command = decision.gaps.empty(),
                      .chart_caption =
                          "A bar shows the mean healthy latency. The full search ends at the first "
                          "level that passes it."};
  for (const std::size_t index : cheapest_first(report)) {
    const WorkloadFigures& f = report.columns[index];
    layout.levels.push_back(level_row(f, decision));
    if (f.counterexample() == nullptr) continue;
    layout.counterexamples.push_back(
        {f.deployment.label() + ' ' + rejection_reason(f), counterexample_html(report, f),
         &f == decision.example ? counterexample_text(report, f) : ""});
  }
  if (decision.tested == nullptr) return layout;
  layout.tested_level = decision.tested->deployment.label();
  layout.tested = tested_rows(report, *decision.tested);
  layout.coverage = race_table(decision.tested->search->coverage);
  return layout;
}

std::vector<Headline> workload_headlines(const WorkloadReport& report) {
  std::vector<Headline> cards;
  const auto card = [&](const std::string& label, const DeploymentTable::Cell& cell) {
    cards.push_back(deployment_table(report).headline(label, cell));
  };
  const auto& invariants = report.columns.front().invariants;
  for (std::size_t i = 0; i < invariants.size(); ++i) {
    card("Violations of \"" + invariants[i].invariant.name + '"',
         [&](const auto& f) { return std::to_string(f.invariants[i].violations.operations); });
  }
  if (invariants.empty())
    card("Lost writes", [](const auto& f) { return std::to_string(f.lost.operations); });
  card("Unserved operations", [](const auto& f) { return std::to_string(f.unserved()); });
  card("Stale reads", [](const auto& f) { return std::to_string(f.stale.stale); });
  card("Healthy write latency, p50",
       [](const auto& f) { return duration_text(f.healthy.latency.writes.p50()); });
  return cards;
}

}  // namespace

std::string links_text(const LinkLatency& links) {
  std::string rate = node::bandwidth_text(links.bits_per_second) + " per link";
  if (links.longest() == 0 && links.bits_per_second > 0) return rate;
  return (links.bits_per_second > 0 ? rate + ", " : "") +
         (links.regions.empty() ? "round-trip time " : "round-trip times up to ") +
         flag_duration(links.longest()) + ", election timeout " +
         flag_duration(links.election_timeout());
}

std::vector<std::string> workload_setup(const Workload& workload, const PlanOptions& plan) {
  std::vector<std::string> lines{std::to_string(plan.nodes) + " nodes, " +
                                 std::to_string(workload.users_on(plan)) + " users, " +
                                 std::to_string(*workload.rate) + " operations/s per node for " +
                                 flag_duration(plan.load_end)};
  if (plan.links.is_simulated()) lines.push_back(links_text(plan.links));
  if (plan.leader) {
    const std::string region = plan.links.region_of(*plan.leader);
    lines.push_back("CP leader " + node_name(*plan.leader) +
                    (region.empty() ? "" : " in " + region));
  }
  for (const TimedFault& fault : workload.faults)
    lines.push_back(timed_fault_text(fault, plan) + " from " + seconds_text(fault.at) + " to " +
                    seconds_text(fault.until));
  if (workload.faults.empty()) lines.emplace_back("no fault");
  return lines;
}

std::string workload_text(const WorkloadReport& report) {
  std::string text = answer_text(workload_layout(report));
  if (report.seeds() > 1)
    text += plain_table(spread_table(report), 0) + '\n' + totals_caption(report) + '\n';
  DeploymentTable table = deployment_table(report);
  add_outcome_rows(report, table);
  add_latency_rows(report, table);
  text += deployment_text(table.table()) + '\n' + plain_table(guarantee_table(report)) + '\n';
  if (!report.columns.front().deployment.names_level) {
    if (const auto* column = weakest_column(report))
      text += plain_table(visibility_table(*column)) + '\n';
    for (const WorkloadFigures& f : report.columns) text += plain_paragraph(deployment_summary(f));
  }
  for (const WorkloadFigures& f : report.columns) {
    for (const InvariantResult& one : f.invariants) {
      if (one.violations.operations > 0)
        text += plain_paragraph("Example in " + f.deployment.label() + ": " +
                                one.violations.example + '.');
    }
    for (const std::string& line : f.problems) text += "CHECK NOT PASSED: " + line + '\n';
  }
  for (const std::string& line : report_warnings(report))
    text += plain_paragraph("Warning: " + line);
  return text + (text.ends_with("\n\n") ? "" : "\n") + plain_paragraph(client_assumptions(report));
}

std::string workload_summary(const WorkloadReport& report) {
  return answer_summary(workload_layout(report));
}

std::string workload_html(const WorkloadReport& report) {
  ReportPage page{.title = "CP and AP: " + report.workload.name,
                  .subtitle = report.workload.description,
                  .failed = report.verdict() != Verdict::kYes,
                  .warnings = report_warnings(report),
                  .command = report.plan.command};
  for (const std::string& line : workload_setup(report.workload, report.plan))
    page.subtitle += (page.subtitle.empty() ? "" : "; ") + line;
  page.subtitle += "; " + report.machine;
  const bool has_headlines = report.seeds() == 1 && report.columns.size() <= 3;
  if (has_headlines) page.headlines = workload_headlines(report);
  const std::string spread = has_headlines ? "" : report_table(spread_table(report));
  std::string summaries;
  for (const WorkloadFigures& f : report.columns) {
    summaries += report_note(deployment_summary(f));
    for (const std::string& line : f.problems) page.warnings.push_back("Check not passed: " + line);
  }
  DeploymentTable outcomes = deployment_table(report), latency = outcomes;
  add_outcome_rows(report, outcomes);
  add_latency_rows(report, latency);
  const WorkloadFigures* weakest = weakest_column(report);
  page.sections = {{"Violations", violations_html(report)},
                   {"Outcomes", spread + chart_figure(served_operations_chart(report)) +
                                    report_note(report.seeds() > 1 ? totals_caption(report) : "") +
                                    report_table(outcomes.table()) + summaries},
                   {"Latency", report_table(latency.table())},
                   {"Staleness", weakest == nullptr ? ""
                                                    : chart_figure(visibility_chart(*weakest)) +
                                                          report_table(visibility_table(*weakest))},
                   {"Checks", report_table(guarantee_table(report))},
                   {"Assumptions", report_paragraph(client_assumptions(report))}};
  return answer_page(workload_layout(report), page, report.machine);
}

}  // namespace capstan::lab
