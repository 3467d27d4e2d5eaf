#include "lab/report/workload_layout.h"

#include <algorithm>
#include <array>
#include <utility>

#include "core/util/check.h"
#include "core/util/version.h"
#include "lab/report/formatted.h"
#include "lab/report/markup.h"
#include "node/config/options.h"
#include "node/config/terminal.h"

namespace capstan::lab {
namespace {

// One latency bar per level. It marks the answer, and separates the broken levels from the others.
std::string levels_figure(const AnswerLayout& layout) {
  using Level = AnswerLayout::Level;
  using enum Level::State;
  if (layout.levels.empty()) return "";
  CAPSTAN_ASSERT(std::ranges::count(layout.levels, kAnswer, &Level::state) <= 1);
  double longest = 0.001;
  for (const Level& level : layout.levels) longest = std::max(longest, level.latency_ms);
  std::string intact, broken;
  for (const auto& [label, state, mean, note, is_rejected] : layout.levels) {
    (state == kUnsafe ? broken : intact) +=
        std::string("<li class=\"") +
        std::array{"answer", "intact", "unsafe"}[std::to_underlying(state)] + "\"><b>" +
        escaped(label) + (state == kAnswer ? " <mark>Answer</mark>" : "") +
        "</b><span class=\"n\">" + (mean < 0 ? "-" : formatted("%.1f ms", mean)) + "</span>" +
        formatted("<i style=\"width:%.1f%%\"></i>", 100 * std::max(mean, 0.0) / longest) +
        "<small>" + escaped(note) + "</small></li>\n";
  }
  const auto group = [](const std::string& heading, const std::string& rows) {
    return rows.empty() ? "" : heading + "<ul class=\"levels\">" + rows + "</ul>";
  };
  return "<figure class=\"card\"><p class=\"title\">Latency and safety by level</p>" +
         group("<p class=\"yes\">No violation found</p>", intact) +
         group("<p class=\"bad\">Unsafe or unable to run</p>", broken) + "<figcaption>" +
         escaped(layout.chart_caption) + "</figcaption></figure>\n";
}

std::string labelled_lines(const std::string& heading, std::vector<node::TableRow> rows,
                           std::size_t width) {
  std::vector<node::TableRow> lines;
  for (node::TableRow& row : rows) {
    for (const std::string& line : node::wrap_words(row[1], width))
      lines.push_back({"  " + std::exchange(row[0], ""), line});
  }
  return rows.empty() ? "" : heading + '\n' + node::aligned(lines, {}) + '\n';
}

}  // namespace

std::string answer_text(const AnswerLayout& layout) {
  std::string text = plain_paragraph(layout.answer) + '\n';
  for (const std::string& line : layout.warnings)
    text += plain_paragraph("Warning: " + line) + '\n';
  if (!layout.commands.empty()) text += "  " + node::separated_by("\n  ", layout.commands) + "\n\n";
  std::vector<node::TableRow> rejected;
  for (const AnswerLayout::Level& level : layout.levels) {
    if (level.is_rejected) rejected.push_back({level.label, level.note});
  }
  text +=
      labelled_lines(layout.commands.empty() ? "Rejected levels" : "Cheaper levels", rejected, 100);
  for (const AnswerLayout::Example& example : layout.counterexamples)
    text += example.text.empty() ? "" : example.text + '\n';
  text += labelled_lines("Tested at " + layout.tested_level, layout.tested, 62);
  return layout.coverage.rows.empty() ? text : text + plain_table(layout.coverage) + '\n';
}

std::string answer_summary(const AnswerLayout& layout) {
  const std::string& answer = layout.answer;
  const std::size_t first = answer.find(". ");
  const std::size_t end = first == std::string::npos ? first : answer.find(". ", first + 1);
  std::string text =
      '\n' +
      plain_paragraph("Answer: " + answer.substr(0, end == std::string::npos ? end : end + 1));
  for (const std::string& line : layout.warnings) text += plain_paragraph("Warning: " + line);
  for (const std::string& command : layout.commands) text += "  " + command + '\n';
  return text;
}

std::string answer_page(const AnswerLayout& layout, ReportPage page, const std::string& machine) {
  page.verdict = layout.answer;
  page.warnings.insert(page.warnings.begin(), layout.warnings.begin(), layout.warnings.end());
  page.footer = "Capstan " + std::string(node::kVersion) + ", " + machine;
  std::string commands, examples, tested;
  const std::size_t first_keyspace = layout.has_cluster_command ? 1 : 0;
  for (std::size_t i = 0; i < layout.commands.size(); ++i) {
    if (i > 0) commands += i == first_keyspace ? "\n\n" : "\n";
    if (i <= first_keyspace)
      commands += i < first_keyspace ? "# A new cluster\n" : "# A running cluster\n";
    commands += layout.commands[i];
  }
  page.lead_html.clear();
  for (const AnswerLayout::Example& example : layout.counterexamples) {
    const bool is_open = !example.text.empty();
    (is_open ? page.lead_html : examples) += folded_html(example.title, example.html, is_open);
  }
  if (!commands.empty())
    page.lead_html += "<figure class=\"card\"><p class=\"title\">Deploy the answer</p><pre>" +
                      escaped(commands) + "</pre></figure>\n";
  page.lead_html += levels_figure(layout);
  if (!layout.tested.empty())
    tested = report_table(
        {.columns = {"Level", layout.tested_level}, .rows = layout.tested, .text_columns = 2});
  if (!layout.coverage.rows.empty()) tested += report_table(layout.coverage);
  page.sections.insert(page.sections.begin(), {{"Counterexamples", examples}, {"Tested", tested}});
  return report_page(page);
}

std::string folded_html(const std::string& title, const std::string& html, bool is_open) {
  return std::string(is_open ? "<details open>" : "<details>") + "<summary>" + escaped(title) +
         "</summary>" + html + "</details>\n";
}

}  // namespace capstan::lab
