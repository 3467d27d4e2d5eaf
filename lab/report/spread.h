// The spread of one figure over repeated runs: the seeds of a comparison, or the rounds of a
// benchmark.
//
// Invariant: min <= median <= max, or every field is kNotMeasured.
#pragma once

#include <algorithm>
#include <cmath>
#include <functional>
#include <limits>
#include <numeric>
#include <string>
#include <vector>

#include "lab/report/formatted.h"

namespace capstan::lab {

inline constexpr double kNotMeasured = std::numeric_limits<double>::quiet_NaN();

struct Spread {
  double mean = kNotMeasured, median = kNotMeasured, min = kNotMeasured, max = kNotMeasured;

  // "3-5", or "3" if both ends round to the same number.
  std::string range(int decimals) const {
    const std::string low = figure_digits(min, decimals), high = figure_digits(max, decimals);
    return low == high ? low : low + '-' + high;
  }
  bool overlaps(const Spread& other) const { return min <= other.max && other.min <= max; }
};

// Ignores the runs whose figure is not finite.
template <class Run, class Figure = std::identity>
Spread spread_of(const std::vector<Run>& runs, Figure figure = {}) {
  std::vector<double> values(runs.size());
  std::ranges::transform(runs, values.begin(), figure);
  std::erase_if(values, [](double value) { return !std::isfinite(value); });
  if (values.empty()) return {};
  const double sum = std::accumulate(values.begin(), values.end(), 0.0);
  std::ranges::sort(values);
  const std::size_t count = values.size();
  return {.mean = sum / static_cast<double>(count),
          .median = (values[count / 2] + values[(count - 1) / 2]) / 2,
          .min = values.front(),
          .max = values.back()};
}

}  // namespace capstan::lab
