#include "cp/engine/send_window.h"

#include <utility>

#include "core/util/check.h"
#include "core/util/limits.h"
#include "cp/raft/mutants.h"

namespace capstan::cp {

void SendWindow::push(Body message, std::size_t bytes, std::uint64_t mark) {
  CAPSTAN_ASSERT(queue_.empty() || queue_.back().mark < mark);
  if (queue_.empty()) progress_at_ = ctx_->now.monotonic;
  queued_bytes_ += bytes;
  queue_.push_back({std::move(message), bytes, mark});
}

bool SendWindow::acknowledge(std::uint64_t mark) {
  const bool window_used = 2 * in_flight_bytes_ >= window_;
  const std::size_t before = queue_.size();
  std::size_t bytes = 0;
  std::optional<Micros> sample;  // of the newest message, which has waited least for the others
  for (; !queue_.empty() && queue_.front().mark <= mark; queue_.pop_front()) {
    const Queued& done = queue_.front();
    queued_bytes_ -= done.bytes;
    if (sent_ == 0) continue;
    --sent_;
    in_flight_bytes_ -= done.bytes;
    // The acknowledgement of a repeated message may belong to either copy.
    if (done.sends > 1) continue;
    bytes += done.bytes;
    sample = ctx_->since(done.sent_at);
  }
  if (sample) adapt(bytes, *sample, window_used);
  if (queue_.size() == before) return false;
  progress_at_ = timer_at_ = ctx_->now.monotonic;
  if (std::exchange(probing_, false) && round_trip_min_) backoff_ = 1;
  return true;
}

void SendWindow::adapt(std::size_t bytes, Micros round_trip, bool window_used) {
  constexpr Micros kQueueDelayAllowed = 50 * kMillisecond;
  round_trip_ = round_trip;
  backoff_ = 1;
  const Micros least = std::min(round_trip, round_trip_min_.value_or(round_trip));
  round_trip_min_ = least;
  const auto delay = static_cast<std::size_t>(round_trip - least);
  const std::size_t waiting = window_ * delay / static_cast<std::size_t>(round_trip + 1);
  if (round_trip - least > std::max(kQueueDelayAllowed, least / 2) ||
      waiting > kPeerQueueBytesMax / 2) {
    // A delay that the smallest window does not remove belongs to the path.
    if (window_ == kWindowMin) round_trip_min_ = round_trip;
    window_ -= std::min(bytes / 2, window_ - kWindowMin);
  } else if (window_used && !Mutants::on(Mutant::kWindowFixed)) {
    window_ = std::min(window_ + bytes / (window_ < grows_fast_below_ ? 2 : 32), kWindowMax);
  }
  CAPSTAN_ASSERT(window_ >= kWindowMin && window_ <= kWindowMax);
}

void SendWindow::check_timeout() {
  constexpr Micros kBackoffMax = 8;
  if (sent_ == 0) return;
  const std::size_t bytes = Mutants::on(Mutant::kTimeoutIgnoresSize) ? 0 : queue_.front().bytes;
  if (ctx_->since(timer_at_) < backoff_ * std::max(resend_timeout(bytes), 2 * round_trip_)) return;
  // Without a sample, the timeout may just be shorter than the round trip.
  if (!std::exchange(probing_, true) && round_trip_min_) {
    window_ = grows_fast_below_ = std::max(window_ / 3 * 2, kWindowMin);
  }
  backoff_ = std::min(2 * backoff_, kBackoffMax);
  sent_ = in_flight_bytes_ = 0;
}

void SendWindow::send() {
  check_timeout();
  const Micros now = ctx_->now.monotonic;
  // The next turn may be a tick away, so unused time counts for that long.
  next_send_at_ = std::max(next_send_at_, now - kTick);
  while (sent_ < queue_.size() && in_flight_bytes_ < window_ && next_send_at_ <= now &&
         (sent_ == 0 || !probing_)) {
    if (sent_ == 0) timer_at_ = now;
    Queued& next = queue_[sent_++];
    ++next.sends;
    next.sent_at = now;
    in_flight_bytes_ += next.bytes;
    // The pace is one and a half windows per round trip, which leaves room to grow.
    const auto least = static_cast<std::size_t>(round_trip_min_.value_or(0));
    next_send_at_ += static_cast<Micros>(least * std::min(next.bytes, window_) / window_ * 2 / 3);
    ctx_->send(to_, Body(next.message));
  }
}

}  // namespace capstan::cp
