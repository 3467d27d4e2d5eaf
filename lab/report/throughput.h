// Counts events in equal steps of time. Every chart of a comparison's rates uses it.
//
// Invariant: an event in [0, span) counts in exactly one step, and any other event in none.
#pragma once

#include <cstdint>
#include <vector>

#include "core/util/time.h"
#include "lab/report/line_chart.h"

namespace capstan::lab {

class Throughput {
 public:
  Throughput() = default;
  Throughput(Micros span, std::int64_t steps)
      : span_(span), counts_(static_cast<std::size_t>(steps)) {}
  // Covers the whole steps before `end`.
  static Throughput in_steps_of(Micros step, Micros end) { return {end - end % step, end / step}; }

  void add(Micros at) {
    if (at >= 0 && at < span_)
      ++counts_.at(static_cast<std::size_t>(at * std::ssize(counts_) / span_));
  }
  // The events per second and run, at the middle of each step.
  std::vector<LinePoint> points(std::size_t runs = 1) const {
    std::vector<LinePoint> line(counts_.size());
    for (std::size_t i = 0; i < line.size(); ++i) {
      const double step = static_cast<double>(span_) / static_cast<double>(line.size()) / kSecond;
      line[i] = {(static_cast<double>(i) + 0.5) * step,
                 counts_[i] / step / static_cast<double>(runs)};
    }
    return line;
  }

 private:
  Micros span_ = 0;
  std::vector<double> counts_;
};

}  // namespace capstan::lab
