#include <algorithm>
#include <array>
#include <map>
#include <span>

#include "lab/report/formatted.h"
#include "lab/report/markup.h"
#include "lab/report/replay.h"
#include "lab/report/report.h"
#include "lab/report/report_headlines.h"
#include "lab/report/report_overlays.h"
#include "lab/report/report_page.h"
#include "lab/report/report_plots.h"
#include "lab/report/scorecard.h"
#include "node/config/option_values.h"

namespace capstan::lab {
namespace {

constexpr std::size_t kLostInSight = 8;  // the others unfold
constexpr std::size_t kLostShown = 200;

std::string html_card(const std::string& html) {
  return "<div class=\"card\">" + html + "</div>\n";
}

std::string html_folded(const std::string& title, const std::string& html) {
  return "<details><summary>" + escaped(title) + "</summary>\n" + html + "</details>\n";
}

// What was done to both, so that nobody has to guess what "the same load" was.
std::string plan_sentence(const RunRecord& record) {
  const PlanOptions& plan = record.plan;
  const std::string count = std::to_string(plan.nodes);
  const std::string nodes = plan.mixed
                                ? count + " nodes with keys of both modes"
                                : count + " CP and " + count + ' ' + record.other() + " nodes";
  std::string network;
  if (const Micros rtt = plan.links.longest(); rtt > 0) {
    network = (plan.links.regions.empty() ? " Round trip: " : " Longest round trip: ") +
              report_latency_text(rtt) + '.';
  }
  if (plan.links.bits_per_second > 0)
    network += " Bandwidth per link: " + node::bandwidth_text(plan.links.bits_per_second) + '.';
  if (plan.net == Network::kVirtual) network += " Times are simulated.";
  return "Seed " + std::to_string(plan.seed) + ": " + nodes + ". Each node received " +
         std::to_string(plan.writes_per_second) + " writes/s and " +
         std::to_string(2 * plan.writes_per_second) + " reads/s over " + std::to_string(plan.keys) +
         " keys" + (plan.mixed ? " per mode." : ".") + network;
}

// ---- The table ----------------------------------------------------------------------------------

// Two tables side by side, split at the first heading past the middle.
std::string table_html(const RunRecord& record, const Figures& figures) {
  const auto rows = score_table(record, figures).rows;
  const ReportTable empty{.columns = {"Figure", "CP", record.other()}};
  std::vector<ReportTable> tables{empty};
  for (const auto& row : rows) {
    if (row.size() == 1 && 2 * tables.back().rows.size() >= rows.size()) tables.push_back(empty);
    tables.back().rows.push_back(row);
  }
  std::string out = report_note(score_title(record)) + "<div class=\"pair\">";
  for (const ReportTable& table : tables) out += report_table(table);
  return out + "</div>\n";
}

std::string node_latency_html(const RunRecord& record, const Figures& figures) {
  ReportTable table{.caption = "Latency by node, p50 / p99",
                    .columns = {"Node", "CP writes", record.other() + " writes", "CP reads",
                                record.other() + " reads"}};
  const auto both = [](const Latency& latency) {
    return latency.count() == 0
               ? "-"
               : report_latency_text(latency.p50()) + " / " + report_latency_text(latency.p99());
  };
  const auto add = [&](const char* heading, const PhaseFigures& cp, const PhaseFigures& ap) {
    table.rows.push_back({heading});
    for (std::uint32_t node = 0; node < std::min(cp.nodes.size(), ap.nodes.size()); ++node) {
      table.rows.push_back({"  " + node_name(node) + ' ' + record.plan.links.region_of(node),
                            both(cp.nodes[node].writes), both(ap.nodes[node].writes),
                            both(cp.nodes[node].reads), both(ap.nodes[node].reads)});
    }
  };
  add("healthy cluster", figures.cp.healthy, figures.ap.healthy);
  if (!figures.cp.faults.empty()) add("during a fault", figures.cp.faulted, figures.ap.faulted);
  return report_table(table);
}

// ---- What was lost, what clients saw, the checks ------------------------------------------------

using Conflicts = std::map<std::string, const Conflict*>;  // by the loser's id

std::string value_cell(const std::string& value, const std::string& id) {
  constexpr std::size_t kShown = 60;
  std::string text = value.substr(0, kShown);
  if (value.size() > kShown) text += " ...";
  return "<code>" + escaped(text) + "</code> <code class=\"faint\">" + escaped(id) + "</code>";
}

std::string lost_rows(std::span<const Operation> lost, const Conflicts& conflicts) {
  std::string out =
      "<table class=\"lost\"><thead><tr><th>key</th><th>lost value and write ID</th>"
      "<th>winning value and write ID</th></tr></thead><tbody>\n";
  for (const Operation& op : lost) {
    const auto conflict = conflicts.find(op.write_id);
    out += "<tr><td><code>" + escaped(op.key) + "</code></td><td>" + inline_sign(Sign::kLost) +
           value_cell(op.value, op.write_id) + "</td><td>" +
           (conflict == conflicts.end()
                ? ""
                : value_cell(conflict->second->winner_value, conflict->second->winner_id)) +
           "</td></tr>\n";
  }
  return out + "</tbody></table>\n";
}

std::string lost_html(const std::string& name, const WorkloadRun& run, const Accounts& accounts) {
  const std::span<const Operation> lost(accounts.lost_writes);
  if (lost.empty()) return "<p>" + name + ": no acknowledged write was lost.</p>\n";
  Conflicts conflicts;
  for (const Conflict& conflict : run.conflicts) conflicts.emplace(conflict.loser_id, &conflict);
  const std::size_t in_sight = std::min(lost.size(), kLostInSight);
  const std::size_t shown = std::min(lost.size(), kLostShown);
  std::string out =
      "<p>" + name + ": " + part_of(lost.size(), accounts.acknowledged) +
      " acknowledged writes were lost to concurrent writes. The last writer wins, ordered by "
      "hybrid logical clock. The conflict log keeps the lost values.</p>\n" +
      lost_rows(lost.first(in_sight), conflicts);
  if (shown > in_sight) {
    out += html_folded(std::to_string(shown - in_sight) + " more",
                       lost_rows(lost.subspan(in_sight, shown - in_sight), conflicts));
  }
  if (lost.size() > shown) {
    out += report_note(std::to_string(lost.size() - shown) + " more are in the JSON report.");
  }
  return out;
}

// A few operations of each side in the middle of the cut, word for word.
std::string client_view(const RunRecord& record, const WorkloadRun& run) {
  std::string out = "<h3>" + record.name_of(run) + "</h3><ul class=\"plain\">\n";
  const FaultWindow& fault = run.faults.at(0);
  const Micros middle = (fault.from + fault.to) / 2;
  std::array<int, 2> writes{}, reads{};
  for (const Operation& op : run.history) {
    if (op.start < middle || op.start >= fault.to) continue;
    int& count = (op.is_write() ? writes : reads)[side_of(record.plan.sides, op.node) != 0];
    if (count == 2) continue;
    ++count;
    out += "<li>" + inline_sign(sign_of(op.outcome)) + "<code>" + escaped(describe(op));
    if (op.reason != Reason::kNone) out += " (" + escaped(to_text(op.reason)) + ")";
    out += "</code></li>\n";
  }
  return out + "</ul>\n";
}

// `seen` is what was looked at; `against` what speaks against a yes, word for word.
std::string check_line(const std::string& what, Verdict verdict, const std::string& seen,
                       const std::string& against) {
  return "<li>" + escaped(what) + "? <span class=\"" + (verdict == Verdict::kYes ? "yes" : "bad") +
         "\">" + verdict_word(verdict) + "</span> <span class=\"faint\">" + escaped(seen) +
         "</span>" + (against.empty() ? "" : "<pre>" + escaped(against) + "</pre>") + "</li>\n";
}

std::string linearizable_line(const std::string& name, ValueType type, const ModeFigures& mode) {
  const LinearizableResult& result = mode.linearizable;
  const bool registers = type == ValueType::kRegister;
  const std::string what = name + (registers ? ": is the history linearizable"
                                             : ": do reads include all acknowledged writes");
  const std::string seen = registers ? "checked per key, " + std::to_string(result.operations) +
                                           " operations on " + std::to_string(result.keys) + " keys"
                                     : std::to_string(result.operations) + " reads";
  if (mode.mode == Mode::kCp) return check_line(what, result.verdict, seen, result.counterexample);
  // Without a promise nothing is broken: no colour of alarm.
  std::string out = "<li>" + what + "? <span class=\"yes\">";
  out += verdict_word(result.verdict);
  out += "</span> <span class=\"faint\">(AP mode does not guarantee it) " + seen + "</span>";
  if (!result.counterexample.empty()) {
    out += "<details><summary>counterexample</summary><pre>" + escaped(result.counterexample) +
           "</pre></details>";
  }
  return out + "</li>\n";
}

std::string checks_html(const RunRecord& record, const Figures& figures) {
  std::string out = "<ul class=\"plain\">\n";
  for (const WorkloadRun* run : {&record.cp, &record.ap}) {
    const ModeFigures& mode = run == &record.cp ? figures.cp : figures.ap;
    const std::string name = record.name_of(*run);
    const Accounts& accounts = mode.accounts;
    if (mode.mode == Mode::kAp) {
      out += check_line(name + ": is the history causally consistent", mode.causal.verdict,
                        "each client stays on one node", mode.causal.evidence());
    }
    out += linearizable_line(name, record.plan.type, mode);
    out += check_line(name + ": did the replicas converge", mode.convergence.verdict,
                      std::to_string(run->replicas.finals.size()) + " replicas compared, " +
                          std::to_string(mode.convergence.differing_keys) + " keys differ",
                      mode.convergence.detail);
    out += check_line(name + ": is every acknowledged write accounted for", accounts.verdict,
                      part_of(accounts.accounted(), accounts.acknowledged) + ": " +
                          std::to_string(accounts.survived + accounts.merged) + " survived, " +
                          std::to_string(accounts.superseded) + " superseded, " +
                          std::to_string(accounts.lost) + " lost and logged",
                      accounts.detail);
  }
  if (figures.cp.faults.empty()) return out + "</ul>\n";
  out += check_line(
      "Both: did the fault have an effect", figures.cut_was_real,
      "CP did not accept " + std::to_string(figures.cp.alone.refused + figures.cp.alone.unknown) +
          " writes at " + names_of(figures.cp.alone.nodes) + "; in " + record.other() + " " +
          std::to_string(figures.ap.keys_with_two_values) + " keys diverged",
      "");
  return out + "</ul>\n";
}

std::string story_html(const RunRecord& record) {
  ReportTable table{.columns = {"Time", "Source", "Event"}, .text_columns = 3};
  for (const Event& event : record.events) {
    const std::string at = formatted("%.1f s", in_seconds(event.at));
    table.rows.push_back({at, event.who, event.text});
  }
  return report_table(table);
}

std::string details_html(const RunRecord& record, const Figures& figures) {
  std::string out = html_folded("Event log", story_html(record));
  if (!has_planned_fault(record)) return out;
  out += html_folded("Writes accepted per second, by side", accepted_plots(record, figures));
  out += html_folded("Write latency by side, maximum per 0.2 s", latency_plots(record, figures));
  if (is_usual_cut(record.plan)) {
    out +=
        html_folded("The CAP trade-off in this run", html_card(exercise_diagram(record, figures)));
  }
  return out +
         html_folded("Sample requests during the fault",
                     html_card(client_view(record, record.cp) + client_view(record, record.ap)));
}

std::string compare_report_title(const RunRecord& record) {
  const std::vector<FaultWindow>& faults = record.cp.faults;
  const std::string systems = "CP and " + record.other();
  if (faults.empty()) return systems + " without a fault";
  if (faults.size() > 1) return systems + " under " + std::to_string(faults.size()) + " faults";
  if (faults[0].fault == Fault::kCut) return systems + " under a network partition";
  return systems + " under a fault: " + fault_shading(record.cp)[0].label;
}

}  // namespace

std::string report_html(const RunRecord& record, const Figures& figures) {
  const std::string broken = broken_promises(record, figures);
  ReportPage page{
      .title = compare_report_title(record),
      .subtitle = plan_sentence(record),
      .verdict =
          broken.empty() ? verdict_sentences(record, figures) : "A check failed or was undecided.",
      .failed = !broken.empty(),
      .warnings = figures.warnings,
      .headlines = compare_headlines(record, figures),
      .lead_html = broken.empty() ? "" : "<pre class=\"card\">" + escaped(broken) + "</pre>\n",
      .command = record.plan.command,
      .footer = "Capstan " + record.version +
                (record.machine.empty() ? "" : ", " + record.machine) +
                ". The results come from a single run."};

  // Without a fault both systems accept the whole load, so latency leads instead of throughput.
  std::vector rates{write_rate_overlay(record, figures), read_rate_overlay(record, figures)};
  std::vector latencies{write_latency_overlay(record, figures),
                        read_latency_overlay(record, figures)};
  std::vector<LineChart>& leading = figures.cp.faults.empty() ? latencies : rates;
  page.lead_html += chart_figure(leading.front());
  leading.erase(leading.begin());
  if (!figures.cp.faults.empty()) rates.push_back(divergence_overlay(record));

  page.sections = {
      {"Latency", chart_grid(latencies) + node_latency_html(record, figures)},
      {"Staleness",
       chart_grid({stale_rate_overlay(record, figures), visibility_overlay(record, figures)})},
      {"Availability", lanes_plots(record, figures) + chart_grid(rates)},
      {"Scorecard", table_html(record, figures)},
      {"Playback", replay_html(record.pictures)},
      {"Lost writes", html_card(lost_html("CP", record.cp, figures.cp.accounts) +
                                lost_html(record.other(), record.ap, figures.ap.accounts))},
      {"Checks", html_card(checks_html(record, figures))},
      {"Details", details_html(record, figures)}};
  return report_page(page);
}

}  // namespace capstan::lab
