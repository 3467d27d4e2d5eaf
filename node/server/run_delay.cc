#include "node/server/run_delay.h"

#include <fcntl.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <charconv>
#include <cstdint>

#include "core/util/check.h"

namespace capstan::node {

RunDelay::RunDelay() : fd_(::open("/proc/thread-self/schedstat", O_RDONLY | O_CLOEXEC)) {}

RunDelay::~RunDelay() {
  if (fd_ >= 0) ::close(fd_);
}

// The second field is the time on a run queue, in nanoseconds.
std::optional<Micros> RunDelay::total() const {
  std::array<char, 64> text;
  const ssize_t size = fd_ < 0 ? 0 : ::pread(fd_, text.data(), text.size(), 0);
  if (size <= 0) return std::nullopt;
  char* const end = text.data() + size;
  const char* const space = std::find(text.data(), end, ' ');
  std::int64_t nanoseconds = 0;
  if (space == end || std::from_chars(space + 1, end, nanoseconds).ec != std::errc()) {
    return std::nullopt;
  }
  return nanoseconds / 1000;
}

void RunDelay::begin_interval(Micros monotonic) {
  constexpr Micros kBaselineLifetime = 5 * kMillisecond;
  CAPSTAN_ASSERT(monotonic >= baseline_at_);
  began_ = monotonic;
  if (began_ - baseline_at_ < kBaselineLifetime) return;
  baseline_ = total();
  baseline_at_ = began_;
}

Micros RunDelay::waited() const {
  const std::optional<Micros> now = total();
  return now && baseline_ ? std::max<Micros>(0, *now - *baseline_ - (began_ - baseline_at_)) : 0;
}

}  // namespace capstan::node
