// Reports the progress of a transfer on stderr. A transfer that takes less than a second is silent.
// A terminal gets one line that is updated in place, and a log gets a line every five seconds.
#pragma once

#include <chrono>
#include <cstdint>
#include <string>
#include <utility>

namespace capstan::node {

class ProgressMeter {
 public:
  // An empty label disables the output.
  explicit ProgressMeter(std::string label) : label_(std::move(label)) {}
  ~ProgressMeter();
  ProgressMeter(const ProgressMeter&) = delete;
  ProgressMeter& operator=(const ProgressMeter&) = delete;

  // `total` may be an estimate, or 0 if it is unknown.
  void update(std::uint64_t bytes, std::uint64_t total);

 private:
  using Clock = std::chrono::steady_clock;

  std::string label_;
  Clock::time_point next_report_ = Clock::now() + std::chrono::seconds(1);
  bool line_open_ = false;
};

}  // namespace capstan::node
