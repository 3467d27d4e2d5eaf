// What the peer transport tells the engines about bulk transfers.
//
// Each kind of bulk message travels in a stream of its own (net/peer/channel.h). A stream keeps its
// order, and takes as long as its link needs. An engine therefore cannot tell from the time alone
// that a message is lost. It asks a TransferTimer, which stands still while the stream has data in
// transit in either direction.
//
// Invariant: a timer never expires while its stream has queued or arriving data, so a retry never
// competes with the transfer that it repeats.
#pragma once

#include <algorithm>
#include <compare>
#include <cstddef>
#include <cstdint>

#include "core/api/group_id.h"
#include "core/util/time.h"
#include "core/util/types.h"

namespace capstan {

// The numbers are sent to peers.
enum class StreamKind : std::uint8_t {
  kLog = 0,           // CP: entries and snapshots
  kForwards = 1,      // CP: the writes of a follower's clients
  kPushes = 2,        // AP: new writes
  kSyncRequests = 3,  // AP: from the replica that is behind
  kSyncReplies = 4,   // AP: to it
  kConflicts = 5,     // AP: pages of the conflict log
  kPubSub = 6,
  kCopy = 7,      // AP: the initial snapshot of a joining node
  kAccesses = 8,  // node/machine/cache/cache_keeper.h
};

struct StreamId {
  GroupId group;
  StreamKind kind = StreamKind::kLog;
  friend auto operator<=>(const StreamId&, const StreamId&) = default;
};

// One stream to and from one peer. The default describes a link without a limit or a delay.
struct StreamState {
  std::size_t queued_bytes = 0;  // that wait here for their turn on the link
  bool arriving = false;         // the peer has begun a message, or has one waiting

  // These describe the whole link.
  Micros round_trip = 0;        // at present, including queues
  Micros least_round_trip = 0;  // without queues
  std::size_t window_bytes = 0;
  std::uint64_t bytes_per_second = 0;  // towards the peer; 0: unknown

  bool in_transit() const { return queued_bytes > 0 || arriving; }
  // The size for a message that can be split. A broken connection loses the unfinished message, so
  // one should take about a second.
  std::size_t message_bytes(std::size_t most) const;
  // For a transfer whose requests and replies use two streams of one link.
  StreamState with(const StreamState& other) const {
    StreamState both = *this;
    both.queued_bytes += other.queued_bytes;
    both.arriving = arriving || other.arriving;
    return both;
  }
};

// What arrives from all peers.
struct InboundTraffic {
  std::uint64_t bytes = 0;    // of the engines' messages, since the start
  bool link_is_full = false;  // a peer has data that waits for the link
};

// The defaults suit a transport that queues nothing.
class PeerStreams {
 public:
  virtual ~PeerStreams() = default;
  virtual StreamState stream(MemberId /*peer*/, StreamId /*id*/) const { return {}; }
  // Discards the messages that have not left completely.
  virtual void cancel(MemberId /*peer*/, StreamId /*id*/) {}
  virtual InboundTraffic inbound() const { return {}; }
};

// Measures how long a transfer has waited for something other than its link.
class TransferTimer {
 public:
  // The transfer has begun or advanced. This ends the backoff.
  void progressed(Micros now) { *this = TransferTimer(now); }
  // A new wait begins, and the backoff stays.
  void restart(Micros now) { since_ = polled_ = now; }
  // The wait was in vain, so the next one is twice as long, up to eight times the patience.
  void back_off() { doublings_ = std::min(doublings_ + 1, 3); }

  // Call this at least once per tick. `patience` is the time that the peer may need to answer.
  bool has_expired(Micros now, const StreamState& stream, Micros patience);
  // The time since progressed() without data in transit, as of the last has_expired().
  Micros idle_time() const { return idle_; }

  TransferTimer() = default;
  explicit TransferTimer(Micros now) : since_(now), polled_(now) {}

 private:
  Micros since_ = 0, polled_ = 0, idle_ = 0;
  int doublings_ = 0;
};

// How far a replica is on its way to the newest state that it has heard of. The unit is a write in
// AP mode, and a log entry in CP mode. Data that has arrived counts before it becomes visible.
struct ReplicaProgress {
  std::uint64_t received = 0, announced = 0;
  bool is_relayed = false;  // AP: the gateway of its zone must fetch some of the missing writes
};

}  // namespace capstan
