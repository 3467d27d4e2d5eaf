#include "lab/program/program_report.h"

#include <algorithm>
#include <nlohmann/json.hpp>
#include <ranges>
#include <utility>

#include "core/util/escape.h"
#include "core/util/version.h"
#include "lab/program/program_answer.h"
#include "lab/program/test_report.h"
#include "lab/report/figure_table.h"
#include "lab/report/formatted.h"
#include "lab/report/workload_search.h"
#include "lab/run/child_process.h"
#include "node/config/terminal.h"

namespace capstan::lab {
namespace {

std::string result_word(const TrialFigures* figures) {
  return figures == nullptr ? "-" : std::string(kTrialResults[std::to_underlying(figures->result)]);
}

std::string level_word(const ProgramComparison& comparison, const ProgramLevel& level) {
  if (const TrialFigures* failed = level.counterexample()) return result_word(failed);
  if (level.shares_failure_of) return "unsafe";
  return level.runs.empty() ? "not run" : comparison.has_evidence(level) ? "passed" : "no evidence";
}

// Only the first placement runs at every level. Returns -1 if there is no such run.
Micros latency_with_lag(const ProgramLevel& level) {
  const TrialFigures* run = level.first(Condition::kLag);
  // A refusal ends a program, but only some tests of a suite.
  if (run == nullptr || (run->result == TrialResult::kRefused && run->tests.size() < 2)) return -1;
  return run->mean_latency;
}

bool is_answer(const ProgramComparison& comparison, std::size_t level) {
  return level == comparison.choice && comparison.verdict() == Verdict::kYes;
}

ReportTable program_results(const ProgramComparison& comparison) {
  ReportTable table{.columns = {"Level", "Lag", "Partition", "Heal", "Move", "Kill"},
                    .text_columns = 6};
  for (std::size_t i = 0; const ProgramLevel& level : comparison.levels) {
    table.rows.push_back(
        {level.deployment.label() + (is_answer(comparison, i++) ? " (answer)" : "")});
    for (const Condition condition : kPlacedConditions)
      table.rows.back().push_back(result_word(level.worst(condition)));
    for (const Condition condition : kMovingConditions)
      table.rows.back().push_back(result_word(level.worst(condition)));
  }
  return table;
}

ReportTable program_totals(const ProgramComparison& comparison) {
  FigureTable<ProgramLevel> table;
  for (const ProgramLevel& level : comparison.levels)
    table.add_column(level.deployment.label(), level);
  const auto sum = [](auto figure) {
    return [figure](const ProgramLevel& level) {
      std::uint64_t total = 0;
      for (const TrialFigures& one : level.runs) total += figure(one);
      return total;
    };
  };
  table.heading("Totals");
  table.count("runs", [](const ProgramLevel& level) { return level.runs.size(); });
  table.count("requests", sum([](const auto& one) { return one.requests; }));
  for (std::size_t i = 0; i < kAnomalies.size(); ++i) {
    table.count_if_any(std::string(kAnomalies[i]),
                       sum([i](const auto& one) { return one.total.counts[i]; }));
  }
  table.heading("With lag");
  table.row("mean latency",
            [](const ProgramLevel& level) { return duration_text(latency_with_lag(level)); });
  return table.table();
}

ReportTable key_table(const TrialFigures& figures, std::size_t rows) {
  ReportTable table{.columns = {"Key"}};
  for (const KeyAnomalies& key : figures.keys | std::views::take(rows))
    table.rows.push_back({key.key});
  for (std::size_t i = 0; i < kAnomalies.size(); ++i) {
    if (figures.total.counts[i] == 0) continue;
    table.columns.emplace_back(kAnomalies[i]);
    for (std::size_t row = 0; row < table.rows.size(); ++row)
      table.rows[row].push_back(std::to_string(figures.keys[row].counts[i]));
  }
  if (figures.affected_keys > rows)
    table.rows.push_back({"and " + std::to_string(figures.affected_keys - rows) + " more"});
  return table;
}

// The last lines of the output, printable.
std::string output_tail(const TrialFigures& figures, std::size_t lines) {
  const std::string_view all = figures.run.output;
  const std::string_view text = all.substr(0, all.find_last_not_of("\r\n") + 1);
  const std::size_t first = text.size() - std::min(text.size(), 200 * lines);
  std::size_t from = text.size();
  while (from > first && (text[from - 1] != '\n' || --lines > 0)) --from;
  return (from > 0 ? "...\n" : "") + escape_controls(text.substr(from), "\n\t");
}

std::string trial_html(const TrialFigures& figures) {
  std::string html;
  if (!figures.keys.empty()) html += report_table(key_table(figures, 20));
  for (const KeyAnomalies& key : figures.keys | std::views::take(3))
    html += report_note(key.key + ": " + key.example + '.');
  const std::string output = output_tail(figures, 20);
  html += output.empty() ? report_note("The program printed nothing.")
                         : "<pre class=\"card\">" + escaped(output) + "</pre>";
  return html;
}

// The drawing, and then the details.
std::string counterexample_html(const TrialFigures& figures) {
  const TestFigures* test = failed_test(figures);
  const std::optional<Explanation>& cause =
      test != nullptr && test->cause ? test->cause : figures.cause;
  if (!cause || cause->requests.empty()) return trial_html(figures);
  return report_paragraph((test != nullptr && test->cause ? test->test.name + ": " : "") +
                          cause->sentence() + '.') +
         sequence_html(explanation_diagram(*cause, figures.run.record.faults)) +
         folded_html("Affected keys and output", trial_html(figures), false);
}

std::string failure_text(const TrialFigures& figures, std::size_t lines) {
  std::string text = trial_title(figures) + '\n';
  if (!figures.keys.empty()) text += plain_table(key_table(figures, 5));
  const std::string output = output_tail(figures, lines);
  for (const auto line : std::views::split(output, '\n'))
    text += "  | " + std::string(line.begin(), line.end()) + '\n';
  return text;
}

AnswerLayout program_layout(const ProgramComparison& comparison) {
  using enum AnswerLayout::Level::State;
  const auto& [options, levels, choice] = comparison;
  AnswerLayout layout = program_answer(comparison);
  layout.chart_caption =
      "A bar shows the mean latency of a request with replication lag. A run that failed may have "
      "ended early.";
  if (choice) layout.coverage = program_results(comparison);
  std::vector<const TrialFigures*> failures;
  for (const ProgramLevel& level : levels) {
    if (const TrialFigures* failed = level.counterexample()) failures.push_back(failed);
  }
  // The first one is unfolded. A wrong result at a strong level explains the most.
  std::ranges::stable_partition(
      failures, [](const TrialFigures* one) { return one->result != TrialResult::kRefused; });
  for (const TrialFigures* failed : failures) {
    layout.counterexamples.push_back(
        {trial_title(*failed), counterexample_html(*failed),
         failed == failures.front() ? failure_text(*failed, choice ? 5 : 30) : ""});
  }
  for (std::size_t i = levels.size(); choice && i-- > 0;) {
    const ProgramLevel& level = levels[i];
    layout.levels.push_back({level.deployment.label(),
                             is_answer(comparison, i) ? kAnswer
                             : level.is_ruled_out()   ? kUnsafe
                                                      : kIntact,
                             in_millis(latency_with_lag(level)), level_note(comparison, level),
                             i > choice});
  }
  return layout;
}

nlohmann::ordered_json trial_json(const TrialFigures& figures) {
  using Json = nlohmann::ordered_json;
  const auto with_counts = [](Json json, const AnomalyCounts& found) {
    for (std::size_t i = 0; i < kAnomalies.size(); ++i)
      json[json_word(kAnomalies[i])] = found.counts[i];
    return json;
  };
  const ProgramRun& run = figures.run;
  Json json{{"condition", json_word(kConditions[std::to_underlying(figures.trial.condition)])},
            {"placement", figures.trial.placement},
            {"connection_alone", figures.trial.alone ? Json(*figures.trial.alone + 1) : Json()},
            {"result", json_word(result_word(&figures))},
            {"exit_code", run.exit_code ? Json(*run.exit_code) : Json()},
            {"duration_us", run.record.load_end},
            {"partition", nullptr},
            {"kill", nullptr},
            {"connections", run.traffic.connections},
            {"nodes", Json::array()},
            {"requests", figures.requests},
            {"mean_latency_us", figures.mean_latency < 0 ? Json() : Json(figures.mean_latency)},
            {"history_is_complete", run.history.is_complete},
            {"shared_keys", figures.shared_keys},
            {"affected_keys", figures.affected_keys},
            {"keys", Json::array()},
            {"output", output_tail(figures, 60)}};
  for (const FaultWindow& fault : run.record.faults)
    json[fault.fault == Fault::kKill ? "kill" : "partition"] = {{"from_us", fault.from},
                                                                {"to_us", fault.to}};
  for (const std::uint32_t node : figures.nodes) json["nodes"].push_back(node_name(node));
  for (std::size_t i = 0; i < figures.outcomes.size(); ++i)
    json["outcomes"][std::string(capstan::to_text(static_cast<Outcome>(i)))] = figures.outcomes[i];
  for (const KeyAnomalies& key : figures.keys)
    json["keys"].push_back(with_counts({{"key", key.key}, {"example", key.example}}, key));
  return with_counts(std::move(json), figures.total);
}

}  // namespace

std::string program_text(const ProgramComparison& comparison) {
  return answer_text(program_layout(comparison)) +
         (comparison.choice ? plain_table(program_totals(comparison)) : "") +
         tests_text(comparison);
}

std::string program_summary(const ProgramComparison& comparison) {
  return answer_summary(program_answer(comparison));
}

std::string program_html(const ProgramComparison& comparison) {
  std::string others;
  for (const ProgramLevel& level : comparison.levels) {
    for (const TrialFigures& one : level.runs) {
      if (&one != level.counterexample())
        others += folded_html(trial_title(one), trial_html(one), false);
    }
  }
  const ReportPage page{
      .title = "CP and AP: your program",
      .subtitle =
          escape_controls(node::separated_by(" ", comparison.options.command).substr(0, 200)),
      .failed = comparison.verdict() != Verdict::kYes,
      .sections = {{"Tests", tests_html(comparison)},
                   {"Outcomes", comparison.choice ? report_table(program_totals(comparison)) : ""},
                   {"Other runs", others}},
      .command = comparison.options.plan.command};
  return answer_page(program_layout(comparison), page, machine_description());
}

std::string program_json(const ProgramComparison& comparison) {
  using Json = nlohmann::ordered_json;
  const AnswerLayout answer = program_answer(comparison);
  const auto& [options, levels, choice] = comparison;
  const ProgramLevel* unproven = comparison.unproven_level();
  Json json{{"v", 1},
            {"kind", "program"},
            {"program", options.command},
            {"verdict", to_text(comparison.verdict())},
            {"command", options.plan.command},
            {"version", node::kVersion},
            {"machine", machine_description()},
            {"plan",
             {{"nodes", options.plan.nodes},
              {"rtt_us", options.rtt},
              {"partition_us", options.partition},
              {"timeout_us", options.timeout}}},
            {"tests", tests_json(comparison)},
            {"decision",
             {{"column", choice ? Json(levels[*choice].deployment.key()) : Json()},
              {"text", answer.answer},
              {"commands", answer.commands},
              {"rejected", Json::array()},
              {"passed_without_evidence", unproven ? Json(unproven->deployment.key()) : Json()},
              {"unraced_prefixes",
               choice ? Json(comparison.unraced_prefixes(levels[*choice])) : Json::array()},
              {"warnings", answer.warnings},
              {"not_guaranteed", choice ? missing_guarantees(levels[*choice].deployment) : ""}}}};
  for (const ProgramLevel& level : levels) {
    Json column{{"level", to_text(level.deployment.level)},
                {"result", json_word(level_word(comparison, level))},
                {"runs", Json::array()}};
    for (const TrialFigures& one : level.runs) column["runs"].push_back(trial_json(one));
    if (level.is_ruled_out())
      json["decision"]["rejected"].push_back(
          {{"column", level.deployment.key()}, {"reason", level_note(comparison, level)}});
    json["columns"].push_back(level.deployment.key());
    json[level.deployment.key()] = std::move(column);
  }
  return json.dump(1, ' ', false, Json::error_handler_t::replace) + '\n';
}

std::string program_log(const ProgramComparison& comparison) {
  std::string text;
  for (const ProgramLevel& level : comparison.levels) {
    for (const TrialFigures& one : level.runs)
      text += "==> " + trial_title(one) + '\n' + one.run.output + '\n';
  }
  return text;
}

}  // namespace capstan::lab
