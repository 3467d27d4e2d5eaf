// The layout that all HTML reports share: one self-contained page, light and dark, printable.
// Fields whose name ends in `html` are inserted verbatim. All other text is escaped.
#pragma once

#include <cstddef>
#include <string>
#include <vector>

#include "lab/report/line_chart.h"

namespace capstan::lab {

struct HeadlineValue {
  std::string name = {};   // "CP"
  std::string value = {};  // "1.2 ms"
  SeriesColor color = SeriesColor::kAuto;
};

// One card on the first screen: a figure, with one value per system.
struct Headline {
  std::string label = {};
  std::vector<HeadlineValue> values = {};
  std::string note = {};
};

// A section with empty `html` is omitted. The title also appears in the navigation.
struct ReportSection {
  std::string title = {};
  std::string html = {};
};

struct ReportPage {
  std::string title = {};
  std::string subtitle = {};  // the setup, in one line
  std::string verdict = {};   // the result, in one to three sentences
  bool failed = false;        // shows the verdict as an error
  std::vector<std::string> warnings = {};
  std::vector<Headline> headlines = {};  // four or five fit in a row
  std::string lead_html = {};            // completes the first screen, usually a chart_figure()
  std::vector<ReportSection> sections = {};
  std::string command = {};  // reproduces the run
  std::string footer = {};   // version and machine
};

struct ReportTable {
  std::string caption = {};
  std::vector<std::string> columns = {};
  // A row with a single cell is a group heading. Leading spaces indent the first cell.
  std::vector<std::vector<std::string>> rows = {};
  std::size_t text_columns = 1;  // the remaining columns hold numbers and are right-aligned
};

std::string report_page(const ReportPage& page);

// Building blocks for the `html` fields.
std::string report_table(const ReportTable& table);
std::string report_paragraph(const std::string& text);
std::string report_note(const std::string& text);              // small print
std::string chart_figure(const LineChart& chart);              // full width, with title and caption
std::string chart_grid(const std::vector<LineChart>& charts);  // two per row

// The same building blocks for the terminal.
// `padding` widens the gap before each column of numbers.
std::string plain_table(const ReportTable& table, std::size_t padding = 2);
std::string plain_paragraph(const std::string& text, std::size_t width = 80);

}  // namespace capstan::lab
