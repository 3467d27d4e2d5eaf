// Line charts as SVG, for report pages and as standalone files. All text is escaped.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "lab/report/markup.h"

namespace capstan::lab {

// Every report draws CP and AP in the same colours. kAuto selects by position in the chart.
enum class SeriesColor : std::uint8_t { kCp, kAp, kGreen, kPurple, kTeal, kPink, kGrey, kAuto };

// A point that its axes cannot show (not finite, or not positive on a logarithmic axis without a
// minimum) interrupts the line.
struct LinePoint {
  double x = 0;
  double y = 0;
  // Ends of a vertical error bar, which is drawn if low < high.
  double low = 0;
  double high = 0;
};

struct LineSeries {
  std::string name = {};
  SeriesColor color = SeriesColor::kAuto;
  bool dashed = false;
  bool markers = false;
  std::vector<LinePoint> points = {};  // connected in this order
  std::optional<Sign> sign = {};  // drawn at each point instead of a line; only for report pages
};

struct AxisTick {
  double value = 0;
  std::string label = {};
};

// By default an axis covers all points, and a linear axis includes 0. Values beyond an explicit
// limit are drawn at the limit.
struct LineAxis {
  std::string label = {};  // "Latency"
  std::string unit = {};   // "ms"
  bool logarithmic = false;
  std::optional<double> min = {};
  std::optional<double> max = {};
  std::vector<AxisTick> ticks = {};  // empty: round numbers
};

struct ShadedInterval {
  double from = 0;
  double to = 0;
  std::string label = {};
};

struct LineChart {
  std::string title = {};
  std::string caption = {};
  LineAxis x = {};
  LineAxis y = {};
  std::vector<LineSeries> series = {};
  std::vector<ShadedInterval> shaded = {};  // on the x axis
};

// Rounds the distance between two ticks up to 1, 2 or 5 times a power of ten.
double round_step(double rough);

// An <svg> element with legend and axes, laid out for a width in pixels. See also chart_figure().
std::string line_chart_element(const LineChart& chart, int width);

// A complete .svg file with the title and a white background.
std::string line_chart_file(const LineChart& chart);

// Gives one maximum to the vertical axes that have none.
void share_y_axis(std::vector<LineChart>& charts);

}  // namespace capstan::lab
