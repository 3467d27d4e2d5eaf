// Links with a capacity and a delay. Each connection runs the transport's own Channel.
//
//   message ─► Channel ─► frames ─► queue of the bottleneck ─► delay ─► Channel ─► message
//
// Several directions can share a bottleneck, as the connections between two sites do. Its queue has
// no limit, and loses nothing while the connection lasts. The owner adds other faults.
//
// Invariant: a bottleneck sends one frame at a time, in the order of their arrival.
#pragma once

#include <algorithm>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>

#include "net/peer/channel.h"
#include "node/machine/group_table.h"
#include "sim/virtual_time.h"

namespace capstan::sim {

struct LinkShape {
  std::uint64_t bytes_per_second = 0;  // including the packet headers
  Micros delay = 0;                    // one way
  int bottleneck = 0;
  bool fragments = true;  // see Channel::Options
};

class ShapedLinks {
 public:
  using Deliver = std::function<void(int from, int to, node::PeerMessage message)>;
  ShapedLinks(VirtualTime& time, Deliver deliver) : time_(time), deliver_(std::move(deliver)) {}

  // Both directions of a pair need a shape. A new shape applies to later frames.
  void set_shape(int from, int to, LinkShape shape) { ways_[{from, to}].shape = shape; }
  bool is_shaped(int from, int to) const { return ways_.contains({from, to}); }

  // The connection has ended, and all that it carries is lost. The next message opens a new one.
  void close(int a, int b);
  void send(int from, int to, const node::PeerMessage& message);
  // The frames that one direction sends from now on wait for a retransmission.
  void stall(int from, int to, Micros duration) {
    Micros& arrival = ways_.at({from, to}).last_arrival;
    arrival = std::max(arrival, time_.now() + duration);
  }

  // See PeerStreams. These accept a pair without a shape.
  StreamState stream(int from, int to, StreamId id) const;
  void cancel(int from, int to, StreamId id);
  InboundTraffic inbound(int node) const;

  // The bytes that a direction has put on its link.
  std::uint64_t sent_bytes(int from, int to) const;
  // The longest time that a frame has waited at a bottleneck since the last call.
  Micros take_longest_wait() { return std::exchange(longest_wait_, 0); }
  // The time for which a direction has had queued data, and the work of the link's two
  // directions meanwhile. A queue in either delays the pongs.
  struct Backlog {
    Micros age = 0, busy = 0;
  };
  Backlog backlog(int from, int to) const;

 private:
  struct Way {
    LinkShape shape;
    std::optional<net::Channel> channel;
    net::CongestionWindow window;  // of the last connection
    std::uint64_t connection = 0;
    std::uint64_t sent_bytes = 0, received_bytes = 0;
    Micros pinged_at = 0, last_arrival = 0;
    Micros unblocked_at = 0, busy_then = 0;
  };
  struct Bottleneck {
    Micros free_at = 0, busy = 0;  // including the queue
    Micros busy_until(Micros now) const { return busy - std::max<Micros>(free_at - now, 0); }
  };

  Way& open(int from, int to);
  void ping(int from, int to);
  Micros busy_time(int from, int to) const;
  void note_unblocked(int from, int to);
  void transmit(int from, int to, net::FrameKind kind, std::string payload);
  void arrive(int from, int to, net::FrameKind kind, std::string payload);

  VirtualTime& time_;
  Deliver deliver_;
  std::map<std::pair<int, int>, Way> ways_;
  std::map<int, Bottleneck> bottlenecks_;
  Micros longest_wait_ = 0;
};

}  // namespace capstan::sim
