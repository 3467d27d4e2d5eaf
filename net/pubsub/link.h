// The pub/sub protocol on one connection to one peer. link.cc describes the frames.
//
// The connection may lose, duplicate and reorder frames. Both ends start a new Link with each
// connection. No I/O and no clock.
//
// Guarantees
//   - A message is delivered at most once, and never after a later one.
//   - Once frames arrive again, remote() converges to the peer's NodeState.
//   - While the owner respects is_congested(), about kWindowBytes are unacknowledged, so messages
//     cannot fill the queue that the replication protocols share.
//   - A peer that acknowledges nothing for kStallTime causes no congestion. It misses messages.
//   - An idle link sends nothing.
//
// Invariant: acknowledged_ <= sent_, and at most one update is unacknowledged.
#pragma once

#include <compare>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "core/util/coding.h"
#include "core/util/time.h"
#include "core/util/types.h"

namespace capstan::pubsub {

struct Topic {
  enum class Kind : std::uint8_t {
    kChannel,
    kPattern,
    kSentinelClient,  // a host that has just asked for the primary
    kSetting,         // from cluster version 4; the count is its value
  };
  Kind kind = Kind::kChannel;
  std::string name;
  friend std::strong_ordering operator<=>(const Topic&, const Topic&) = default;
};

// What a node tells its peers about itself.
struct NodeState {
  bool ready = false;
  std::map<Topic, std::uint64_t> subscribers;  // every count is positive

  void set(const Topic& topic, std::uint64_t count);
  std::uint64_t count(const Topic& topic) const;
};

class Link {
 public:
  static constexpr std::size_t kWindowBytes = 256 << 10;
  static constexpr Micros kStallTime = kSecond;
  using Deliver = std::function<void(ByteView channel, ByteView payload)>;

  // `local` outlives the link.
  explicit Link(const NodeState& local);

  void count_changed(const Topic& topic) { changed_.insert(topic); }
  // Returns false if the message is dropped, because the peer has stalled.
  bool publish(ByteView channel, ByteView payload);
  bool is_congested() const { return is_full() && !stalled_; }

  // Returns false for a malformed frame, which has no effect.
  bool receive(ByteView frame, const Deliver& deliver);
  // Call this after any change, and ten times a second.
  std::vector<std::string> take_frames(Micros now);

  const NodeState& remote() const { return remote_; }

 private:
  enum class FrameType : std::uint8_t { kMessages, kUpdate, kAcknowledgement };

  bool is_full() const { return sent_ - acknowledged_ + messages_.size() >= kWindowBytes; }
  void send(FrameType type, ByteView body);
  void send_update();
  bool accept(std::uint64_t position);
  bool receive_messages(std::uint64_t position, Reader& in, const Deliver& deliver);
  bool receive_update(std::uint64_t position, Reader& in);
  bool receive_acknowledgement(std::uint64_t position, Reader& in);

  const NodeState& local_;
  std::vector<std::string> frames_;
  std::string messages_;                       // not in a frame yet
  std::uint64_t sent_ = 0, acknowledged_ = 0;  // positions
  std::optional<Micros> waiting_since_;        // for the next acknowledgement
  Micros probe_at_ = 0;
  bool stalled_ = false;

  std::set<Topic> changed_;
  std::set<Topic> updating_;
  std::uint64_t update_position_ = 0;  // 0: no update is unacknowledged
  std::optional<bool> told_ready_;

  NodeState remote_;
  std::uint64_t received_ = 0, received_update_ = 0;  // positions
  bool owes_acknowledgement_ = false;
};

}  // namespace capstan::pubsub
