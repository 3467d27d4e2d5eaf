#include "lab/report/report_page.h"

#include <algorithm>
#include <cctype>
#include <set>

#include "lab/report/markup.h"
#include "node/config/options.h"
#include "node/config/terminal.h"
#include "web/files.h"

namespace capstan::lab {
namespace {

// Returns nothing for empty text.
std::string page_element(const std::string& tag, const std::string& style,
                         const std::string& text) {
  if (text.empty()) return "";
  return '<' + tag + (style.empty() ? "" : " class=\"" + style + '"') + '>' + escaped(text) + "</" +
         tag + ">\n";
}

std::string page_anchor(std::string title) {
  for (char& c : title) {
    const auto byte = static_cast<unsigned char>(c);
    c = std::isalnum(byte) ? static_cast<char>(std::tolower(byte)) : '-';
  }
  return title;
}

std::string page_headline(const Headline& headline) {
  std::string out = "<div class=\"card\">" + page_element("p", "label", headline.label) + "<dl>";
  for (std::size_t i = 0; i < headline.values.size(); ++i) {
    const HeadlineValue& value = headline.values[i];
    const std::size_t color =
        value.color == SeriesColor::kAuto ? i : static_cast<std::size_t>(value.color);
    out += "<div class=\"color-" + std::to_string(color) + "\"><dt>" + escaped(value.name) +
           "</dt><dd>" + escaped(value.value) + "</dd></div>";
  }
  return out + "</dl>" + report_note(headline.note) + "</div>\n";
}

// Scaling a chart down to a phone would make its text illegible, so the page holds two layouts.
std::string page_chart(const LineChart& chart, int width) {
  constexpr int kPhoneWidth = 350;
  return "<figure class=\"card\">" + page_element("p", "title", chart.title) +
         "<div class=\"wide\">" + line_chart_element(chart, width) +
         "</div><div class=\"narrow\">" + line_chart_element(chart, kPhoneWidth) + "</div>" +
         page_element("figcaption", "", chart.caption) + "</figure>\n";
}

std::string page_table_row(const ReportTable& table, const std::vector<std::string>& cells,
                           const std::string& tag) {
  if (cells.size() == 1 && table.columns.size() > 1) {
    return "<tr><th class=\"group\" colspan=\"" + std::to_string(table.columns.size()) + "\">" +
           escaped(cells[0]) + "</th></tr>\n";
  }
  std::string out = "<tr>";
  for (std::size_t i = 0; i < cells.size(); ++i) {
    const std::size_t indent = std::min(cells[i].find_first_not_of(' '), cells[i].size());
    out += '<' + tag;
    if (i >= table.text_columns) {
      out += " class=\"n\"";
    } else if (indent > 0) {
      out += indent > 2 ? " class=\"in2\"" : " class=\"in1\"";
    }
    out += '>' + escaped(cells[i].substr(indent)) + "</" + tag + '>';
  }
  return out + "</tr>\n";
}

}  // namespace

std::string report_page(const ReportPage& page) {
  std::vector<ReportSection> sections = page.sections;
  sections.push_back({"Reproduce", page_element("pre", "card", page.command)});
  std::erase_if(sections, [](const ReportSection& part) { return part.html.empty(); });

  std::string out =
      "<!doctype html>\n<html lang=\"en\"><head><meta charset=\"utf-8\"><meta name=\"viewport\" "
      "content=\"width=device-width, initial-scale=1\"><title>Capstan: " +
      escaped(page.title) + "</title><style>\n";
  out += web::file("theme.css")->bytes;
  out += web::file("report.css")->bytes;
  out += "</style></head><body>\n<nav aria-label=\"Sections\"><div><a href=\"#top\">Capstan</a>";
  for (const ReportSection& part : sections)
    out += "<a href=\"#" + page_anchor(part.title) + "\">" + escaped(part.title) + "</a>";
  out += "</div></nav>\n<main><header>" + page_element("h1", "", page.title) +
         page_element("p", "subtitle", page.subtitle) +
         page_element("p", page.failed ? "verdict bad" : "verdict", page.verdict);
  for (const std::string& warning : page.warnings) out += page_element("p", "warning", warning);
  out += "<div class=\"headlines\">";
  for (const Headline& headline : page.headlines) out += page_headline(headline);
  out += "</div>\n" + page.lead_html + "</header>\n";
  for (const ReportSection& part : sections) {
    out += "<section id=\"" + page_anchor(part.title) + "\">" + page_element("h2", "", part.title) +
           part.html + "</section>\n";
  }
  return out + page_element("footer", "note", page.footer) + "</main></body></html>\n";
}

std::string report_table(const ReportTable& table) {
  std::string out = "<div class=\"card scroll\" tabindex=\"0\"><table>" +
                    page_element("caption", "", table.caption) + "<thead>" +
                    page_table_row(table, table.columns, "th") + "</thead><tbody>\n";
  for (const auto& row : table.rows) out += page_table_row(table, row, "td");
  return out + "</tbody></table></div>\n";
}

std::string report_paragraph(const std::string& text) { return page_element("p", "", text); }

std::string report_note(const std::string& text) { return page_element("p", "note", text); }

std::string chart_figure(const LineChart& chart) { return page_chart(chart, 1040); }

std::string chart_grid(const std::vector<LineChart>& charts) {
  if (charts.empty()) return "";
  if (charts.size() == 1) return chart_figure(charts[0]);
  std::string out = "<div class=\"pair\">";
  for (const LineChart& chart : charts) out += page_chart(chart, 520);
  return out + "</div>\n";
}

std::string plain_table(const ReportTable& table, std::size_t padding) {
  std::vector<node::TableRow> rows{table.columns};
  rows.insert(rows.end(), table.rows.begin(), table.rows.end());
  std::set<std::size_t> right;
  for (std::size_t i = table.text_columns; i < table.columns.size(); ++i) {
    right.insert(i);
    for (node::TableRow& row : rows) {
      if (i < row.size()) row[i].insert(0, padding, ' ');
    }
  }
  return (table.caption.empty() ? "" : table.caption + '\n') + node::aligned(rows, right);
}

std::string plain_paragraph(const std::string& text, std::size_t width) {
  std::string lines;
  for (const std::string& line : node::wrap_words(text, width)) lines += line + '\n';
  return lines;
}

}  // namespace capstan::lab
