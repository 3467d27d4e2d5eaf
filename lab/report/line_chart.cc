#include "lab/report/line_chart.h"

#include <algorithm>
#include <cmath>
#include <iterator>
#include <limits>

#include "lab/report/formatted.h"

namespace capstan::lab {
namespace {

// Colours are attributes, because slide editors ignore style sheets. web/report.css overrides them
// by class for the dark scheme.
constexpr const char* kSeriesColors[] = {"#2563eb", "#c2570c", "#15803d", "#7c3aed",
                                         "#0e7490", "#be185d", "#5b6472"};
// Relative to the centre: circle, square, triangle, diamond.
constexpr const char* kMarkerPaths[] = {"m-3.5 0a3.5 3.5 0 1 0 7 0a3.5 3.5 0 1 0-7 0",
                                        "m-3.2-3.2h6.4v6.4h-6.4z", "m0-4.5l4.2 7.5h-8.4z",
                                        "m0-4.5l4.5 4.5l-4.5 4.5l-4.5-4.5z"};
constexpr double kGlyphWidth = 7;

std::string svg_number(double value) { return formatted("%g", value); }

std::string svg_pixels(double value) { return svg_number(std::round(value * 10) / 10); }
std::string svg_point(double x, double y) { return svg_pixels(x) + ' ' + svg_pixels(y); }
double svg_text_width(const std::string& text) {
  return kGlyphWidth * static_cast<double>(text.size());
}

// Maps the values of one axis to the range 0 to 1 and chooses the ticks.
class AxisScale {
 public:
  AxisScale(const LineAxis& axis, const std::vector<double>& values, double tick_count)
      : axis_(axis) {
    for (const double value : values) include(value);
    for (const AxisTick& tick : axis.ticks) include(tick.value);
    if (!axis.logarithmic) include(0);
    if (low_ > high_) include(1);
    if (is_limit(axis.min)) low_ = *axis.min;
    if (is_limit(axis.max)) high_ = *axis.max;
    if (high_ <= low_) high_ = axis.logarithmic ? low_ * 10 : low_ + std::max(1.0, std::abs(low_));
    if (!axis.ticks.empty()) {
      ticks_ = axis.ticks;
    } else if (axis.logarithmic) {
      choose_logarithmic_ticks(tick_count);
    } else {
      choose_linear_ticks(tick_count);
    }
  }

  bool shows(double value) const {
    return is_limit(value) || (std::isfinite(value) && is_limit(axis_.min));
  }
  double fraction(double value) const {
    value = std::clamp(value, low_, high_);
    if (axis_.logarithmic) return std::log(value / low_) / std::log(high_ / low_);
    return (value - low_) / (high_ - low_);
  }
  const std::vector<AxisTick>& ticks() const { return ticks_; }
  std::string title() const {
    std::string note = axis_.unit;
    if (axis_.logarithmic && axis_.ticks.empty())
      note += note.empty() ? "log scale" : ", log scale";
    return note.empty() || axis_.label.empty() ? axis_.label + note
                                               : axis_.label + " (" + note + ")";
  }

 private:
  static constexpr double kRounding = 1e-9;

  bool is_limit(std::optional<double> value) const {
    return value && std::isfinite(*value) && (!axis_.logarithmic || *value > 0);
  }
  void include(double value) {
    if (!is_limit(value)) return;
    low_ = std::min(low_, value);
    high_ = std::max(high_, value);
  }
  void add_tick(double value) {
    const double slack = std::abs(value) * kRounding;
    if (value < low_ - slack || value > high_ + slack) return;
    std::string label = svg_number(value);
    if (high_ >= 1e4 && std::abs(value) >= 1e3) label = svg_number(value / 1e3) + 'k';
    if (std::abs(value) >= 1e6) label = svg_number(value / 1e6) + 'M';
    ticks_.push_back({value, label});
  }
  void choose_linear_ticks(double count) {
    const double step = round_step((high_ - low_) / count);
    const double first = std::floor(low_ / step + kRounding);
    const double last = std::ceil(high_ / step - kRounding);
    if (!is_limit(axis_.min)) low_ = first * step;
    if (!is_limit(axis_.max)) high_ = last * step;
    for (int i = 0; i <= last - first; ++i) add_tick((first + i) * step);
  }
  void choose_logarithmic_ticks(double count) {
    const int first = static_cast<int>(std::floor(std::log10(low_)));
    const int last = static_cast<int>(std::ceil(std::log10(high_)));
    if (!is_limit(axis_.min)) low_ = std::pow(10.0, first);
    if (!is_limit(axis_.max)) high_ = std::pow(10.0, last);
    const int stride = std::max(1, static_cast<int>(std::ceil((last - first) / (count + 1))));
    for (int exponent = first; exponent <= last; exponent += stride) {
      const double power = std::pow(10.0, exponent);
      add_tick(power);
      if (last - first > 2) continue;
      add_tick(2 * power);
      add_tick(5 * power);
    }
  }

  const LineAxis& axis_;
  double low_ = std::numeric_limits<double>::max();
  double high_ = std::numeric_limits<double>::lowest();
  std::vector<AxisTick> ticks_;
};

class LineChartPainter {
 public:
  // Leaves `top` pixels free above the legend.
  LineChartPainter(const LineChart& chart, int width, double top)
      : chart_(chart),
        width_(width),
        x_(chart.x, values(chart, true), std::max(5.0, width_ / 75)),
        y_(chart.y, values(chart, false), 6),
        right_(width_ - 22),
        top_(top) {
    for (const AxisTick& tick : y_.ticks())
      left_ = std::max(left_, 34 + svg_text_width(tick.label));
    draw_legend();
    if (!chart.shaded.empty()) top_ += kShadeHeader;
    bottom_ = top_ + std::clamp(width_ * 0.38, 170.0, 230.0);
    for (const ShadedInterval& interval : chart.shaded) draw_shade(interval);
    draw_axes();
    for (std::size_t i = 0; i < chart.series.size(); ++i) draw_series(i);
  }

  std::string element(const std::string& attributes, const std::string& background) const {
    return "<svg " + attributes + " viewBox=\"0 0 " + svg_point(width_, height()) +
           "\" font-family=\"system-ui, Helvetica, Arial, sans-serif\" font-size=\"12.5\" "
           "fill=\"#5b6472\" role=\"img\" aria-label=\"" +
           escaped(chart_.title + ". " + chart_.caption) + "\"><title>" + escaped(chart_.title) +
           "</title>" + background + out_ + "</svg>\n";
  }
  double height() const { return bottom_ + 48; }

 private:
  static constexpr double kShadeHeader = 20;

  static std::vector<double> values(const LineChart& chart, bool horizontal) {
    std::vector<double> out;
    for (const LineSeries& series : chart.series) {
      for (const LinePoint& point : series.points) {
        out.push_back(horizontal ? point.x : point.y);
        if (!horizontal && point.low < point.high) out.insert(out.end(), {point.low, point.high});
      }
    }
    return out;
  }

  double x(double value) const { return left_ + (right_ - left_) * x_.fraction(value); }
  double y(double value) const { return bottom_ - (bottom_ - top_) * y_.fraction(value); }

  std::size_t color(std::size_t series) const {
    const SeriesColor chosen = chart_.series[series].color;
    return chosen == SeriesColor::kAuto ? series % std::size(kSeriesColors)
                                        : static_cast<std::size_t>(chosen);
  }
  std::string marker(std::size_t series, const std::string& at) const {
    return 'M' + at + kMarkerPaths[color(series) % std::size(kMarkerPaths)];
  }

  void text(double at_x, double at_y, const char* anchor, const std::string& content,
            const char* attributes = "") {
    out_ += "<text x=\"" + svg_pixels(at_x) + "\" y=\"" + svg_pixels(at_y) + "\" text-anchor=\"" +
            anchor + '"' + attributes + '>' + escaped(content) + "</text>";
  }
  void stroke(std::size_t series, const std::string& path, const char* width, bool dashed) {
    if (path.empty()) return;
    out_ += "<path class=\"stroke-" + std::to_string(color(series)) + "\" fill=\"none\" stroke=\"" +
            kSeriesColors[color(series)] + "\" stroke-width=\"" + width +
            "\" stroke-linejoin=\"round\" stroke-linecap=\"round\"" +
            (dashed ? " stroke-dasharray=\"5 6\"" : "") + " d=\"" + path + "\"/>";
  }
  void fill(std::size_t series, const std::string& path) {
    if (path.empty()) return;
    if (chart_.series[series].dashed) return stroke(series, path, "1.2", false);  // hollow
    out_ += "<path class=\"fill-" + std::to_string(color(series)) + "\" fill=\"" +
            kSeriesColors[color(series)] + "\" d=\"" + path + "\"/>";
  }

  void draw_legend() {
    double at = left_;
    top_ += 12;
    for (std::size_t i = 0; i < chart_.series.size(); ++i) {
      const LineSeries& series = chart_.series[i];
      if (series.name.empty() || series.points.empty()) continue;
      const double needed = 34 + svg_text_width(series.name);
      if (at > left_ && at + needed > width_) {
        at = left_;
        top_ += 19;
      }
      if (series.sign) {
        out_ += sign_marks(*series.sign, {{at + 24, top_}});
      } else if (series.points.size() > 1 || !series.markers) {
        stroke(i, 'M' + svg_point(at, top_) + "h27", "2.4", series.dashed);
      }
      if (series.markers)
        fill(i, marker(i, svg_point(at + (series.points.size() > 1 ? 13.5 : 25), top_)));
      text(at + 34, top_ + 4, "start", series.name);
      at += needed + 18;
    }
    top_ += 18;
  }

  void draw_shade(const ShadedInterval& interval) {
    if (!x_.shows(interval.from) || !x_.shows(interval.to)) return;
    const double from = x(interval.from), width = std::max(1.0, x(interval.to) - from);
    out_ += "<rect class=\"shade\" fill=\"#d9a406\" fill-opacity=\".14\" x=\"" + svg_pixels(from) +
            "\" y=\"" + svg_pixels(top_ - kShadeHeader) + "\" width=\"" + svg_pixels(width) +
            "\" height=\"" + svg_pixels(bottom_ - top_ + kShadeHeader) + "\"><title>" +
            escaped(interval.label) + "</title></rect>";
    const double half = svg_text_width(interval.label) / 2;
    const double middle = std::max(half, std::min(from + width / 2, width_ - half));
    if (middle - half < shade_label_end_) return;  // the label remains as a tooltip
    shade_label_end_ = middle + half;
    text(middle, top_ - 6, "middle", interval.label, " class=\"on-shade\" fill=\"#6b5617\"");
  }

  void draw_axes() {
    std::string grid;
    for (const AxisTick& tick : y_.ticks()) {
      grid += 'M' + svg_point(left_, y(tick.value)) + 'H' + svg_pixels(right_);
      text(left_ - 8, y(tick.value) + 4, "end", tick.label);
    }
    grid += 'M' + svg_point(left_, bottom_) + 'H' + svg_pixels(right_);
    double label_end = 0;
    for (const AxisTick& tick : x_.ticks()) {
      const double at = x(tick.value), half = svg_text_width(tick.label) / 2;
      grid += 'M' + svg_point(at, bottom_) + "v5";
      if (at - half < label_end) continue;
      label_end = at + half + 4;
      text(at, bottom_ + 19, "middle", tick.label);
    }
    out_ += "<path class=\"grid\" fill=\"none\" stroke=\"#d9dee6\" d=\"" + grid + "\"/>";
    text((left_ + right_) / 2, bottom_ + 39, "middle", x_.title());
    text(-(top_ + bottom_) / 2, 16, "middle", y_.title(), " transform=\"rotate(-90)\"");
  }

  void draw_series(std::size_t index) {
    const LineSeries& series = chart_.series[index];
    if (series.sign) {
      std::vector<std::pair<double, double>> at;
      at.reserve(series.points.size());
      for (const LinePoint& point : series.points) at.emplace_back(x(point.x), y(point.y));
      out_ += sign_marks(*series.sign, at);
      return;
    }
    std::string path, bars, markers;
    bool connected = false;
    for (const LinePoint& point : series.points) {
      if (!x_.shows(point.x) || !y_.shows(point.y)) {
        connected = false;
        continue;
      }
      const std::string at = svg_point(x(point.x), y(point.y));
      path += connected ? 'L' + at : 'M' + at + "h0";  // h0 shows an isolated point as a dot
      connected = true;
      if (series.markers) markers += marker(index, at);
      if (point.low < point.high) {
        bars += 'M' + svg_point(x(point.x), y(point.low)) + "m-4 0h8m-4 0V" +
                svg_pixels(y(point.high)) + "m-4 0h8";
      }
    }
    stroke(index, bars, "1.2", false);
    stroke(index, path, "2.4", series.dashed);
    fill(index, markers);
  }

  const LineChart& chart_;
  double width_;
  AxisScale x_, y_;
  double left_ = 48, right_, top_, bottom_ = 0;
  double shade_label_end_ = 0;
  std::string out_;
};

}  // namespace

double round_step(double rough) {
  const double power = std::pow(10.0, std::floor(std::log10(rough)));
  for (const double factor : {1.0, 2.0, 5.0}) {
    if (factor * power >= rough) return factor * power;
  }
  return 10 * power;
}

std::string line_chart_element(const LineChart& chart, int width) {
  return LineChartPainter(chart, width, 0).element("class=\"chart\"", "");
}

std::string line_chart_file(const LineChart& chart) {
  constexpr int kFileWidth = 760;
  const LineChartPainter painter(chart, kFileWidth, 40);
  return painter.element(
      "xmlns=\"http://www.w3.org/2000/svg\" width=\"" + std::to_string(kFileWidth) +
          "\" height=\"" + svg_pixels(painter.height()) + '"',
      "<rect width=\"100%\" height=\"100%\" rx=\"8\" fill=\"#fff\"/><text x=\"16\" y=\"28\" "
      "font-size=\"16\" font-weight=\"bold\" fill=\"#1d2430\">" +
          escaped(chart.title) + "</text>");
}

void share_y_axis(std::vector<LineChart>& charts) {
  double top = 1;
  for (const LineChart& chart : charts) {
    for (const LineSeries& series : chart.series) {
      for (const LinePoint& point : series.points) top = std::fmax(top, point.y);
    }
  }
  for (LineChart& chart : charts) chart.y.max = chart.y.max.value_or(1.1 * top);
}

}  // namespace capstan::lab
