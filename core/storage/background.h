// Work that need not be done now, on a machine whose processors all have something to do.
//
// A thread in the background runs when nobody else wants to, and is set aside at once when somebody
// does (SCHED_IDLE). On a busy machine it would hardly ever run, so it is called back when its work
// takes too long. Linux lets a process do that only with CAP_SYS_NICE or RLIMIT_NICE at 20
// (systemd: LimitNICE=+0); without it no thread is sent there.
#pragma once

#include <atomic>

#include "core/util/time.h"

namespace capstan::net {

class Background {
 public:
  static constexpr Micros kPatience = 1 * kSecond;

  Background();
  // The calling thread works in the background from now on, at most so long; `now` monotonic.
  void begin(Micros now);
  // On the same thread.
  void end();
  // On any thread, every so often: calls it back when its time is up.
  void look(Micros now);

 private:
  const bool may_return_;
  std::atomic<int> thread_ = 0;  // that is in the background; 0: none
  std::atomic<Micros> since_ = 0;
};

}  // namespace capstan::net
