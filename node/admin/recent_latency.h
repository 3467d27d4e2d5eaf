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
  // Counts one request. `measure` returns its latency and is called only for sampled requests.
  template <class Measure>
  void record(Micros now, const Measure& measure) {
    if (now - start_ >= kSecond) {
      previous_ = std::exchange(current_, {});
      if (now - start_ >= 2 * kSecond) previous_.clear();
      start_ = now - now % kSecond;
      requests_ = 0;
    }
    const bool sampling = ++requests_ > kUnsampled;
    if (sampling && (requests_ - kUnsampled) % kStride != 0) return;
    current_.record(static_cast<std::uint64_t>(std::max<Micros>(measure(), 1)),
                    sampling ? kStride : 1);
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

  Histogram current_, previous_;
  Micros start_ = 0;
  std::uint64_t requests_ = 0;
};

}  // namespace capstan::node
