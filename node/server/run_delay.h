// Measures how long a thread waits for a CPU (Documentation/scheduler/sched-stats.rst in Linux).
//
// The kernel's counter is too expensive to read for every interval, so a baseline is reused for a
// few milliseconds. Invariant: the result never exceeds the wait within the interval.
#pragma once

#include <optional>

#include "core/util/time.h"

namespace capstan::node {

class RunDelay {
 public:
  RunDelay();  // for the calling thread
  ~RunDelay();
  RunDelay(const RunDelay&) = delete;
  RunDelay& operator=(const RunDelay&) = delete;

  void begin_interval(Micros monotonic);
  // The wait since begin_interval(). It is 0 if the kernel does not report it.
  Micros waited() const;

 private:
  std::optional<Micros> total() const;

  const int fd_;
  std::optional<Micros> baseline_;
  Micros baseline_at_ = 0, began_ = 0;
};

}  // namespace capstan::node
