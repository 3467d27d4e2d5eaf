// Latency percentiles of the last whole second. Measuring a request costs a clock read, so under
// load only a sample is measured, and each sample is weighted by the requests that it represents.
#pragma once

#include <algorithm>
#include <cstdint>
#include <utility>

#include "core/util/metrics.h"
#include "core/util/time.h"

namespace capstan::node {

class RecentLatency {
 public:
  // Counts requests that ended together. `measure` returns their latency if they are sampled.
  template <class Measure>
  void record(Micros now, const Measure& measure, std::uint64_t count = 1) {
    if (now - start_ >= kSecond) {
      previous_ = std::exchange(current_, {});
      if (now - start_ >= 2 * kSecond) previous_.clear();
      start_ = now - now % kSecond;
      requests_ = 0;
    }
    const std::uint64_t weight = represented(requests_ + count) - represented(requests_);
    requests_ += count;
    if (weight == 0) return;
    current_.record(static_cast<std::uint64_t>(std::max<Micros>(measure(), 1)), weight);
  }

  // Returns -1 if the last whole second had no request.
  Micros quantile(double q, Micros now) const {
    const Histogram& whole = now - start_ >= kSecond ? current_ : previous_;
    if (now - start_ >= 2 * kSecond || whole.count() == 0) return -1;
    return static_cast<Micros>(whole.quantile(q));
  }

 private:
  static constexpr std::uint64_t kUnsampled = 2000;
  static constexpr std::uint64_t kStride = 31;  // prime, to avoid aliasing with pipeline depths

  // How many of the first `requests` of a second the samples stand for.
  static std::uint64_t represented(std::uint64_t requests) {
    return requests <= kUnsampled ? requests : requests - (requests - kUnsampled) % kStride;
  }

  Histogram current_, previous_;
  Micros start_ = 0;
  std::uint64_t requests_ = 0;
};

}  // namespace capstan::node
