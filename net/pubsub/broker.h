// The pub/sub broker of one node: its subscribers, and a Link to each connected peer.
//
// A message goes to every peer, whatever its subscriptions are, as in Redis Cluster. A subscription
// therefore receives the messages that any connected node accepts after subscribe() has returned.
// Only the counts of remote subscribers lag. No I/O and no clock.
//
// Invariants
//   - The local NodeState has exactly the counts of `subscribers_` and `sentinel_clients_`, and the
//     settings once they are shared.
//   - A setting never decreases.
//   - No subscription changes during a delivery.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "net/pubsub/link.h"

namespace capstan::pubsub {

class Subscriber {
 public:
  virtual ~Subscriber() = default;
  // `topic` is the subscription that matched.
  virtual void on_message(const Topic& topic, ByteView channel, ByteView payload) = 0;
};

class Broker {
 public:
  using Matches = bool (*)(ByteView pattern, ByteView channel);
  using Send = std::function<void(MemberId peer, std::string frame)>;
  static constexpr Micros kSentinelClientTime = 5 * kSecond;

  // `wants_flush` asks for a call of flush(), and must only take a note.
  explicit Broker(
      Matches matches, std::function<void()> wants_flush = [] {})
      : matches_(matches), wants_flush_(std::move(wants_flush)) {}
  Broker(const Broker&) = delete;

  // ---- Clients. A subscriber must unsubscribe before it is destroyed.
  void subscribe(const Topic& topic, Subscriber& subscriber);
  void unsubscribe(const Topic& topic, Subscriber& subscriber);
  // Returns the number of known subscriptions to which the message was sent.
  std::uint64_t publish(ByteView channel, ByteView payload);
  // Delivers only to the subscribers of this node.
  std::uint64_t deliver(ByteView channel, ByteView payload);
  // Publishers must wait while this is true. `wake` is called once, when they can continue.
  bool is_congested() const;
  void when_uncongested(std::function<void()> wake) { waiting_.push_back(std::move(wake)); }

  // These cover this node and its connected peers. The views last until the next change.
  std::uint64_t count(const Topic& topic) const;
  std::set<ByteView> names(Topic::Kind kind) const;

  // ---- Discovery
  void set_ready(bool ready);
  bool is_ready(MemberId peer) const;
  // The host counts as a topic of the kind kSentinelClient for kSentinelClientTime.
  void note_sentinel_client(const std::string& host, Micros now);

  // ---- Settings. Each node adopts the highest value that it sees, and passes it on. A setting
  // therefore lasts while any node that has it is running. An unknown one is 0.
  using Settings = std::map<std::string, std::uint64_t, std::less<>>;
  const Settings& settings() const { return settings_; }
  std::uint64_t setting(ByteView name) const;
  void raise_setting(const std::string& name, std::uint64_t value);
  // Settings stay on this node until this call, because older peers cannot decode them.
  void share_settings();

  // ---- Peers
  void link_up(MemberId peer);
  void link_down(MemberId peer);
  bool is_linked(MemberId peer) const { return links_.contains(peer); }
  // Returns false for a malformed frame.
  bool receive(MemberId from, ByteView frame);
  void flush(Micros now, const Send& send);
  // Call this ten times a second.
  void tick(Micros now);

  std::uint64_t published() const { return published_; }
  std::uint64_t dropped() const { return dropped_; }  // once for each stalled peer

 private:
  void set_count(const Topic& topic, std::uint64_t count);
  template <class Map, class Visit>
  void each_match(const Map& topics, ByteView channel, const Visit& visit) const;

  const Matches matches_;
  const std::function<void()> wants_flush_;
  NodeState local_;
  std::map<Topic, std::set<Subscriber*>> subscribers_;
  std::map<std::string, Micros> sentinel_clients_;  // with their expiry times
  std::map<MemberId, Link> links_;
  std::vector<std::function<void()>> waiting_;
  std::uint64_t published_ = 0, dropped_ = 0;
  Settings settings_;
  bool delivering_ = false, shares_settings_ = false;
};

}  // namespace capstan::pubsub
