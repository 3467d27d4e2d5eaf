#include "net/peer/congestion_window.h"

#include <utility>

#include "core/util/check.h"
#include "net/peer/mutants.h"

namespace capstan::net {
namespace {

std::size_t share_of(std::size_t bytes, Micros part, Micros whole) {
  return bytes * static_cast<std::size_t>(part) / static_cast<std::size_t>(whole);
}

}  // namespace

std::uint64_t CongestionWindow::bytes_per_second() const {
  return least_ ? share_of(bytes_, kSecond, std::max(smoothed_, *least_ + allowance())) : 0;
}

std::size_t CongestionWindow::step_bytes() const {
  return share_of(bytes_, allowance(), 4 * (least_round_trip() + allowance()));
}

CongestionWindow CongestionWindow::restarted() const {
  CongestionWindow next = *this;
  if (!mutants::window_outlives_link) next.bytes_ = std::min(bytes_, kFirstBytes);
  return next;
}

void CongestionWindow::take(const Sample& sample, Micros now) {
  smoothed_ = least_ ? smoothed_ + (sample.round_trip - smoothed_) / 4 : sample.round_trip;
  least_ = std::min(sample.round_trip, least_.value_or(sample.round_trip));
  both_queues_ = sample.round_trip - sample.host_delay - least_round_trip();
  const Micros excused = std::max(sample.host_delay, reverse_queue(sample));
  const Micros delay = std::max(sample.round_trip - excused, least_round_trip());
  queue_delay_ = delay - least_round_trip();

  // A fast sender on a short link has little in flight. Its window grows all the same, so that it
  // needs only a few pings per allowance.
  const Micros interval = sample.confirmed > 0 ? now - std::exchange(confirmed_at_, now) : kSecond;
  const std::size_t demand =
      share_of(sample.confirmed, least_round_trip() + allowance(), std::max<Micros>(interval, 1));
  const bool is_used = sample.confirmed > 0 && 2 * std::max(sample.in_flight, demand) >= bytes_;
  if (is_used) used_at_ = now;

  if (queue_delay_ <= allowance()) {
    if (!std::exchange(pause_, std::nullopt) && is_used) grow(sample, delay);
  } else if (pause_) {
    follow_pause(*pause_, delay, now);
  } else if (!mutants::window_never_shrinks) {
    shrink(sample, delay, now);
  }
  // The link may have become slower since the window was last tested.
  if (now - used_at_ >= kSecond) {
    used_at_ = now;
    bytes_ = std::min(bytes_, std::max(bytes_ / 2, kIdleBytes));
  }
  CAPSTAN_ASSERT(bytes_ >= kLeastBytes && bytes_ <= kMostBytes);
}

// Neither direction's queue can be negative, so each sample bounds the least outward time. A sample
// on an idle link fixes it exactly.
Micros CongestionWindow::reverse_queue(const Sample& sample) {
  if (!sample.outward || mutants::reverse_queue_counted) return 0;
  const Micros outward = *sample.outward, queues = sample.round_trip - least_round_trip();
  least_outward_ = std::clamp(least_outward_, outward - queues, outward);
  return std::min(queues - (outward - least_outward_), 2 * allowance());
}

// Per round trip, the window doubles on an empty link. Otherwise it approaches the size that uses
// the allowance. The added packet lets the connections on one link converge to equal shares.
void CongestionWindow::grow(const Sample& sample, Micros delay) {
  if (mutants::window_never_grows) return;
  const std::size_t confirmed = std::min(sample.confirmed, bytes_);
  const std::size_t more =
      queue_delay_ <= allowance() / 4
          ? confirmed
          : std::min(confirmed, share_of(confirmed, allowance() - queue_delay_, 2 * delay) +
                                    kPacketBytes * confirmed / bytes_);
  bytes_ = std::min(bytes_ + more, kMostBytes);
}

// Per round trip, the window loses between an eighth and three quarters.
void CongestionWindow::shrink(const Sample& sample, Micros delay, Micros now) {
  if (bytes_ == kLeastBytes && sample.confirmed > 0) {
    if (mutants::any_delay_is_path) {
      least_ = delay;
    } else {
      pause_ = {.lowest = delay, .counted_at = now};
    }
  }
  const std::size_t less = std::clamp(share_of(sample.confirmed, queue_delay_ - allowance(), delay),
                                      sample.confirmed / 8, sample.confirmed * 3 / 4);
  bytes_ -= std::min(less, bytes_ - kLeastBytes);
}

void CongestionWindow::follow_pause(Pause& pause, Micros delay, Micros now) {
  constexpr int kSteadyRounds = 3;
  if (now - delay < pause.counted_at) return;  // the ping left before the last round ended
  pause.steady_rounds = delay < pause.lowest - pause.lowest / 8 ? 0 : pause.steady_rounds + 1;
  pause.lowest = std::min(pause.lowest, delay);
  pause.counted_at = now;
  if (pause.steady_rounds < kSteadyRounds) return;
  if (!mutants::path_delay_kept) least_ = pause.lowest;
  pause_.reset();
}

}  // namespace capstan::net
