#include "lab/report/line_chart.h"

#include <doctest/doctest.h>

#include <cmath>
#include <cstdio>
#include <limits>

#include "lab/report/report_page.h"

namespace capstan::lab {
namespace {

// The path of an unnamed first series: its error bars if it has any, otherwise its line.
std::string first_series_path(const LineChart& chart) {
  const std::string text = line_chart_element(chart, 500);
  const std::size_t from = text.find(" d=\"", text.find("class=\"stroke-0\"")) + 4;
  return text.substr(from, text.find('"', from) - from);
}

TEST_CASE("line chart: equal ratios are equal distances on a logarithmic axis") {
  const LineChart chart{.y = {.logarithmic = true},
                        .series = {{.points = {{0, 2}, {1, 20}, {3, 200}}}}};
  double x[3], y[3];
  REQUIRE(std::sscanf(first_series_path(chart).c_str(), "M%lf %lfh0L%lf %lfL%lf %lf", &x[0], &y[0],
                      &x[1], &y[1], &x[2], &y[2]) == 6);
  CHECK(y[1] < y[0]);
  CHECK(y[0] - y[1] == doctest::Approx(y[1] - y[2]).epsilon(0.01));
  CHECK(x[2] - x[1] == doctest::Approx(2 * (x[1] - x[0])).epsilon(0.01));
}

TEST_CASE("line chart: the axis covers error bars and names its unit") {
  const LineChart chart{.y = {.label = "Throughput", .unit = "ops/s"},
                        .series = {{.points = {{1, 20'000, 10'000, 48'000}}}}};
  CHECK(first_series_path(chart).contains('V'));
  const std::string file = line_chart_file(chart);
  CHECK(file.starts_with("<svg xmlns=\"http://www.w3.org/2000/svg\""));
  CHECK(file.contains(">50k<"));
  CHECK(file.contains(">Throughput (ops/s)<"));
}

TEST_CASE("line chart: a missing value interrupts the line") {
  CHECK(!first_series_path({.series = {{.points = {{0, 1}, {1, std::nan("")}, {2, 1}}}}})
             .contains('L'));
}

TEST_CASE("line chart: degenerate data gives finite coordinates") {
  constexpr double kInfinite = std::numeric_limits<double>::infinity();
  const std::vector<LinePoint> cases[] = {{},         {{0, 0}},         {{10, 10}},
                                          {{-3, -3}}, {{1, kInfinite}}, {{1, 1, 0, kInfinite}}};
  for (const auto& points : cases) {
    for (const bool logarithmic : {false, true}) {
      const LineAxis axis{.logarithmic = logarithmic};
      const std::string file = line_chart_file(
          {.x = axis, .y = axis, .series = {{.points = points}}, .shaded = {{1, 2, "fault"}}});
      CHECK(!file.contains("nan"));
      CHECK(!file.contains("inf"));
    }
  }
}

TEST_CASE("report page: all text is escaped, and empty sections are omitted") {
  const std::string tag = "<q>";
  const LineChart chart{.title = tag,
                        .caption = tag,
                        .x = {.label = tag, .unit = tag, .ticks = {{1, tag}}},
                        .series = {{.name = tag, .points = {{1, 1}}}},
                        .shaded = {{0, 1, tag}}};
  const ReportTable table{.caption = tag, .columns = {tag, tag}, .rows = {{tag}, {tag, tag}}};
  const std::string html = report_page({.title = tag,
                                        .subtitle = tag,
                                        .verdict = tag,
                                        .warnings = {tag},
                                        .headlines = {{tag, {{tag, tag}}, tag}},
                                        .lead_html = chart_figure(chart) + line_chart_file(chart),
                                        .sections = {{tag, report_table(table)}, {"Omitted", ""}},
                                        .command = tag,
                                        .footer = tag});
  CHECK(!html.contains(tag));
  CHECK(!html.contains("Omitted"));
}

}  // namespace
}  // namespace capstan::lab
