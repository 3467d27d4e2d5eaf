// Shares one connection between the small messages and the bulk streams of all replication groups.
// It does no I/O and reads no clock, so the server and the simulator run the same code.
//
//   heartbeats, votes, acknowledgements ──────────────────────────────┐
//   stream ─► queue ─┬─► fragments, in turn ─► congestion window ─────┴─► connection
//   stream ─► queue ─┘                             ▲
//                                                  └─ pongs confirm the bytes before their pings
//
// A message without a stream bypasses this class. A stream's message leaves whole if the window has
// room and nothing waits. Otherwise it is queued, and the peer learns at once that the stream has
// data. A peer before cluster version 5 gets whole messages under the same window.
//
// The connection must deliver fragments reliably and in order. It may lose pings and pongs if the
// owner keeps sending pings while is_blocked() holds.
//
// Invariants:
//   C1  The messages of one stream arrive in order.
//   C2  Data is queued only while the window has no room, and a ping is then in flight.
//   C3  From the arrival of its announcement, a stream is `arriving` until its queue has emptied.
//   C4  Each stream with a queue sends a fragment before any stream sends its second.
#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <utility>

#include "core/api/transfer.h"
#include "core/util/limits.h"
#include "core/util/result.h"
#include "net/peer/congestion_window.h"
#include "net/peer/frame.h"

namespace capstan::net {

class Channel {
 public:
  // Passes a frame to the connection. It must not call the channel.
  using Emit = std::function<void(FrameKind kind, std::string payload)>;
  struct Options {
    bool fragments = true;                             // both ends support cluster version 5
    std::size_t queue_bytes_max = kPeerQueueBytesMax;  // of each stream
  };

  // `window` can be that of the previous connection to the peer.
  Channel(Options options, Emit emit, const CongestionWindow& window = {})
      : options_(options), emit_(std::move(emit)), window_(window.restarted()) {}

  // Returns false and drops the message if the queue of its stream is full.
  bool send(StreamId stream, FrameKind kind, std::string message, Micros now);
  void cancel(StreamId stream);

  // Registers a ping that the owner sends now. Its payload must begin with the result.
  std::uint64_t stamp_ping(Micros now);
  // Takes the stamp that a pong returns. See CongestionWindow::Sample for `host_delay`.
  // `peer_time` is any clock of the peer at its answer.
  void on_pong(std::uint64_t stamp, Micros now, Micros host_delay = 0,
               std::optional<Micros> peer_time = {});

  struct Message {
    FrameKind kind;
    std::string payload;
  };
  // Takes a frame of the kind kFragment. Returns the message that it completes, if any.
  //   errors  kMalformed, kTooLarge; the connection must close
  Result<std::optional<Message>> on_fragment(ByteView fragment);
  // The kind of the message that a fragment belongs to, and whether the fragment completes it.
  static std::pair<FrameKind, bool> describe_fragment(ByteView fragment);

  StreamState stream(StreamId id, Micros now) const;
  bool is_blocked() const { return !turns_.empty(); }
  bool is_receiving() const { return !incoming_.empty(); }
  std::size_t queued_bytes() const { return queued_bytes_; }
  std::size_t in_flight_bytes() const { return sent_ - confirmed_; }
  const CongestionWindow& window() const { return window_; }
  bool has_fragments() const { return options_.fragments; }

 private:
  struct Queue {
    std::deque<Message> messages;  // never empty
    std::size_t offset = 0;        // of the unsent part of the first
    std::size_t bytes = 0;         // unsent
  };
  struct Ping {
    std::uint64_t stamp;
    Micros sent_at;
    std::uint64_t position;  // sent_ at that time
  };

  std::size_t room() const {
    return window_.is_paused() ? 0 : window_.bytes() - std::min(window_.bytes(), in_flight_bytes());
  }
  void pump(Micros now);
  void send_part(StreamId id, Queue& queue);
  void emit_fragment(StreamId id, FrameKind kind, std::uint8_t flags, ByteView data);
  void ping_if_due(Micros now);

  Options options_;
  Emit emit_;
  CongestionWindow window_;
  std::map<StreamId, Queue> queues_;
  std::deque<StreamId> turns_;  // the keys of queues_
  std::size_t queued_bytes_ = 0;
  std::uint64_t sent_ = 0, pinged_ = 0, confirmed_ = 0;  // bytes of all streams
  std::deque<Ping> pings_;                               // unanswered, oldest first
  std::uint64_t last_stamp_ = 0;
  std::map<StreamId, std::string> incoming_;  // the unfinished message of each arriving stream
};

}  // namespace capstan::net
