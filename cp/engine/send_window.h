// Streams the messages of one bulk transfer to a peer, as fast as the link and its disk allow.
//
// The window bounds the unacknowledged bytes. It grows by half per round trip while the round-trip
// time stays near its minimum, and shrinks when a queue builds up, as in TCP Vegas. The queue thus
// stays short, and heartbeats on the same connection are not delayed. The window is spread over a
// round trip, because a burst could overflow the peer queue.
//
// The receiver takes messages only in order. After a timeout, the oldest message is sent again
// alone, and the rest follows when it is acknowledged.
//
// Invariants: marks ascend; a message is kept until it is acknowledged; the window stays within
// [kWindowMin, kWindowMax].
#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <optional>

#include "cp/engine/context.h"

namespace capstan::cp {

class SendWindow {
 public:
  static constexpr std::size_t kWindowMin = std::size_t{32} << 10;
  static constexpr std::size_t kWindowMax = std::size_t{32} << 20;
  // Without an acknowledgement for this long, the transfer has failed.
  static constexpr Micros kGiveUp = 30 * kSecond;

  SendWindow(const Context& ctx, MemberId to) : ctx_(&ctx), to_(to) {}

  void push(Body message, std::size_t bytes, std::uint64_t mark);
  // Drops the messages with marks up to `mark`. Returns true if there were any.
  bool acknowledge(std::uint64_t mark);
  // Sends what the window allows, and repeats what has timed out.
  void send();

  std::size_t window() const { return window_; }
  std::size_t queued_bytes() const { return queued_bytes_; }  // unacknowledged, sent or not
  // A good size for the next message. A slow link gets small ones, which block it only briefly.
  std::size_t message_bytes() const { return std::min(window_ / 4, kSnapshotChunkBytes); }
  std::optional<Micros> round_trip() const { return round_trip_min_; }
  bool timed_out() const { return probing_; }  // since the last acknowledged message
  bool has_failed() const { return !queue_.empty() && ctx_->since(progress_at_) >= kGiveUp; }

 private:
  struct Queued {
    Body message;
    std::size_t bytes;
    std::uint64_t mark;
    int sends = 0;
    Micros sent_at = 0;
  };
  void adapt(std::size_t bytes, Micros round_trip, bool window_used);
  void check_timeout();

  const Context* ctx_;
  MemberId to_;
  std::deque<Queued> queue_;
  std::size_t sent_ = 0;  // the first messages of the queue are in flight
  std::size_t queued_bytes_ = 0, in_flight_bytes_ = 0;
  std::size_t window_ = 2 * kWindowMin;
  std::size_t grows_fast_below_ = kWindowMax;  // lowered by a loss
  std::optional<Micros> round_trip_min_;
  Micros round_trip_ = 0;  // the last sample
  Micros backoff_ = 1;     // multiplies the timeout
  bool probing_ = false;
  Micros progress_at_ = 0, timer_at_ = 0, next_send_at_ = 0;
};

}  // namespace capstan::cp
