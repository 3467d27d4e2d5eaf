// The event loop of `capstan bench`. While it exists, SIGINT, SIGTERM and SIGHUP end every wait
// instead of the process, so that destructors stop the servers and remove their data.
#pragma once

#include <functional>
#include <memory>

#include "core/util/result.h"
#include "net/io/uv_input.h"
#include "net/io/uv_loop.h"

namespace capstan::lab {

class BenchLoop {
 public:
  BenchLoop();

  net::Loop& events() { return loop_; }
  bool interrupted() const { return interrupted_; }

  // Evaluates `done` at the start and after each wake(). Returns false if interrupted.
  bool run_until(const std::function<bool()>& done);
  void wake() {
    if (running_) loop_.stop();  // a pending stop would keep ~Loop from closing its handles
  }
  bool sleep(Micros time);
  // The waits of `work` ignore an earlier interruption. Another signal ends them.
  void despite_interruption(const std::function<void()>& work);

 private:
  net::Loop loop_;
  bool interrupted_ = false;
  bool running_ = false;
};

// A timer with microsecond resolution. net::Timer rounds up to milliseconds, which would add more
// to an open-loop latency than a fast server does.
class PreciseAlarm {
 public:
  PreciseAlarm() = default;
  PreciseAlarm(PreciseAlarm&&) = delete;
  ~PreciseAlarm();

  Status open(net::Loop& loop, std::function<void()> ring);
  void set(Micros monotonic);  // on net::Loop's clock; replaces the previous time

 private:
  int fd_ = -1;
  std::unique_ptr<net::Input> input_;
};

}  // namespace capstan::lab
