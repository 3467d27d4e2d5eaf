// Measures how long each iteration of the event loop is busy, and logs stalls. The time includes
// page faults and any period in which the operating system does not run the thread. The count of
// slow iterations excludes waits for a CPU, so it shows the delays that the node causes itself.
//
// A stall is logged at once, or counted in the next line if the previous line is recent.
#pragma once

#include <cstdint>

#include "core/util/metrics.h"
#include "net/io/uv_loop.h"
#include "node/server/run_delay.h"

namespace capstan::node {

class LoopStalls final : public net::TurnUser {
 public:
  static constexpr Micros kThreshold = 250 * kMillisecond;
  static constexpr Micros kSlow = 50 * kMillisecond;
  static constexpr Micros kLogInterval = 10 * kSecond;

  explicit LoopStalls(net::Loop& loop) : loop_(loop) { loop_.add_turn_user(*this); }
  ~LoopStalls() override { loop_.remove_turn_user(*this); }
  LoopStalls(const LoopStalls&) = delete;
  LoopStalls& operator=(const LoopStalls&) = delete;

  void begin_turn(Now now) override {
    began_ = now.monotonic;
    run_delay_.begin_interval(began_);
  }
  void end_turn() override {}
  void turn_took(Micros busy) override;

  void write(MetricsText& out) const;

 private:
  net::Loop& loop_;
  Histogram busy_;
  RunDelay run_delay_;
  std::uint64_t slow_ = 0;
  Micros began_ = 0, next_log_ = 0;  // monotonic
  std::uint64_t unlogged_ = 0;
  Micros longest_unlogged_ = 0;
};

}  // namespace capstan::node
