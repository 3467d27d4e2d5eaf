#include "node/server/loop_stalls.h"

#include <algorithm>
#include <string>

#include "core/util/trace.h"

namespace capstan::node {

void LoopStalls::turn_took(Micros busy) {
  busy_.record(static_cast<std::uint64_t>(busy));
  if (busy > kSlow && busy - run_delay_.waited() > kSlow) ++slow_;
  if (busy >= kThreshold) {
    ++unlogged_;
    longest_unlogged_ = std::max(longest_unlogged_, busy);
  }
  const Micros now = began_ + busy;
  if (unlogged_ == 0 || now < next_log_) return;
  trace(Level::kWarn, "loop_stalled",
        "one iteration of the event loop took " + std::to_string(longest_unlogged_ / kMillisecond) +
            " ms and delayed requests and heartbeats",
        {{"stalls", std::to_string(unlogged_)}});
  next_log_ = now + kLogInterval;
  unlogged_ = 0;
  longest_unlogged_ = 0;
}

void LoopStalls::write(MetricsText& out) const {
  out.histogram_seconds("capstan_loop_iteration_seconds",
                        "Busy time of an event loop iteration in seconds.", "", busy_);
  out.gauge("capstan_loop_iteration_max_seconds", "Longest event loop iteration since the start.",
            "", static_cast<double>(busy_.max()) / 1e6);
  out.counter("capstan_loop_slow_iterations_total",
              "Event loop iterations over 50 ms, not counting waits for a CPU.", "",
              static_cast<double>(slow_));
}

}  // namespace capstan::node
