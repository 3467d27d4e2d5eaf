// Bounds the bulk bytes that are in flight to one peer, so that the link is full and its queue is
// short. It does no I/O and reads no clock.
//
// TCP alone fills the socket buffer and the router's queue, and heartbeats then wait there or are
// dropped. This window follows the round-trip time instead, as TCP Vegas and LEDBAT do. It grows
// while the time stays within an allowance above the least one, and shrinks beyond that.
//
// A queue in the opposite direction delays the pongs, but a smaller window would not shorten it.
// The peer's clock tells the two apart. It may drift or jump, so it excuses at most two allowances.
//
// If the smallest window does not remove the delay, the sender pauses. So do the cluster's other
// connections on that link, and their queue drains. A delay that outlasts the pause is caused by
// the path or by foreign traffic. It becomes the new least time, so a transfer is never starved.
//
// Invariant: the window stays within [kLeastBytes, kMostBytes].
//
// Source  Brakmo and Peterson, "TCP Vegas", 1995; RFC 6817 (LEDBAT); RFC 2861 for an unused window
#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <optional>

#include "core/util/time.h"

namespace capstan::net {

class CongestionWindow {
 public:
  // With all headers, this payload fits into one Ethernet packet.
  static constexpr std::size_t kPacketBytes = 1320;
  static constexpr std::size_t kLeastBytes = kPacketBytes;
  static constexpr std::size_t kFirstBytes = 4 * kPacketBytes;
  static constexpr std::size_t kIdleBytes = std::size_t{16} << 10;  // an unused window decays to it
  static constexpr std::size_t kMostBytes = std::size_t{32} << 20;

  // One answered ping.
  struct Sample {
    Micros round_trip = 0;
    Micros host_delay = 0;               // the part of it that the two processes may have caused
    std::size_t confirmed = 0;           // bytes
    std::size_t in_flight = 0;           // before the answer
    std::optional<Micros> outward = {};  // the ping's transit time plus the clocks' offset
  };
  void take(const Sample& sample, Micros now);
  // The window for the next connection to the peer, which may take a slower path.
  CongestionWindow restarted() const;

  std::size_t bytes() const { return bytes_; }
  // The distance between two pings. These bytes take only a quarter of the allowance on the link.
  std::size_t step_bytes() const;
  // No bulk data may leave. The sender must keep a ping in flight.
  bool is_paused() const { return pause_.has_value(); }
  Micros round_trip() const { return smoothed_; }  // 0: unknown
  Micros least_round_trip() const { return least_.value_or(0); }
  // A cautious estimate of the link's rate; 0 before the first sample.
  std::uint64_t bytes_per_second() const;
  // Whether the last sample has met a queue, of this connection or of another.
  bool is_congested() const { return both_queues_ >= allowance() / 2; }

 private:
  struct Pause {
    Micros lowest = 0;  // round-trip time
    Micros counted_at = 0;
    int steady_rounds = 0;  // without a fall of that time
  };

  Micros allowance() const { return std::max(30 * kMillisecond, least_round_trip() / 4); }
  Micros reverse_queue(const Sample& sample);
  void grow(const Sample& sample, Micros delay);
  void shrink(const Sample& sample, Micros delay, Micros now);
  void follow_pause(Pause& pause, Micros delay, Micros now);

  std::size_t bytes_ = kFirstBytes;
  std::optional<Micros> least_;
  std::optional<Pause> pause_;
  Micros smoothed_ = 0, queue_delay_ = 0, both_queues_ = 0;
  Micros least_outward_ = 0;
  Micros confirmed_at_ = 0, used_at_ = 0;
};

}  // namespace capstan::net
