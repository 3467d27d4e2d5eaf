#include "lab/bench/bench_loop.h"

#include <sys/timerfd.h>
#include <unistd.h>

#include <cerrno>
#include <csignal>
#include <cstring>
#include <utility>

#include "core/util/check.h"
#include "net/io/uv_timer.h"

namespace capstan::lab {

BenchLoop::BenchLoop() {
  const bool under_nohup = std::signal(SIGHUP, SIG_IGN) == SIG_IGN;
  for (const int number : {SIGINT, SIGTERM, SIGHUP}) {
    if (number == SIGHUP && under_nohup) continue;
    loop_.on_signal(number, [this] {
      interrupted_ = true;
      wake();
    });
  }
}

bool BenchLoop::run_until(const std::function<bool()>& done) {
  while (!interrupted_ && !done()) {
    running_ = true;
    loop_.run();
    running_ = false;
  }
  return !interrupted_;
}

bool BenchLoop::sleep(Micros time) {
  net::Timer timer(loop_);
  timer.start(time, [this] { wake(); });
  return run_until([&] { return !timer.armed(); });
}

void BenchLoop::despite_interruption(const std::function<void()>& work) {
  const bool was_interrupted = std::exchange(interrupted_, false);
  work();
  interrupted_ = interrupted_ || was_interrupted;
}

PreciseAlarm::~PreciseAlarm() {
  input_.reset();
  if (fd_ >= 0) ::close(fd_);
}

Status PreciseAlarm::open(net::Loop& loop, std::function<void()> ring) {
  fd_ = timerfd_create(CLOCK_BOOTTIME, TFD_NONBLOCK | TFD_CLOEXEC);
  if (fd_ < 0) return fail(ErrorCode::kIo, std::string("timerfd_create: ") + std::strerror(errno));
  auto input = net::Input::open(loop, fd_, [ring = std::move(ring)](ByteView) { ring(); });
  if (!input) return fail(ErrorCode::kIo, input.error().context);
  input_ = std::move(*input);
  return {};
}

void PreciseAlarm::set(Micros monotonic) {
  const itimerspec when{{}, {monotonic / kSecond, monotonic % kSecond * 1000}};
  CAPSTAN_ASSERT(timerfd_settime(fd_, TFD_TIMER_ABSTIME, &when, nullptr) == 0);
}

}  // namespace capstan::lab
