// Redis's keyspace notifications on one connection: the channels and patterns it has subscribed to,
// and what they are told of (engine/key_events.h).
//
//   __keyspace@N__:KEY     the event of this key           "set", "del", "expired", ...
//   __keyevent@N__:EVENT   the key of this event
//
// The subscriptions of one database share a feed. The listener registers every other channel and
// pattern with the broker.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <utility>

#include "core/api/watch.h"
#include "net/resp/resp_channels.h"
#include "net/resp/resp_event_feed.h"
#include "net/resp/resp_notify_mask.h"

namespace capstan::net {

inline constexpr std::size_t kRespChannelsMax = 250'000;  // of one connection
inline constexpr std::size_t kRespChannelBytesMax = std::size_t{16} << 20;
inline constexpr std::size_t kRespPatternsMax = 100;  // each may repeat every event

class RespListener {
 public:
  using OpenStream = std::function<std::unique_ptr<WatchStream>(bool skips_databases)>;

  // `broker` and `subscriber` outlive the listener.
  RespListener(pubsub::Broker& broker, pubsub::Subscriber& subscriber, OpenStream open_stream)
      : broker_(broker), subscriber_(subscriber), open_stream_(std::move(open_stream)) {}
  RespListener(const RespListener&) = delete;
  ~RespListener();

  // Checks the names of a SUBSCRIBE or PSUBSCRIBE that the watch does not check.
  static std::optional<Refusal> check(const RespArgs& args, Handler& node, const Caller& caller);
  // Whether a subscription depends on a quorum that the node has lost.
  bool has_lost_quorum(const Handler& node) const;

  // SUBSCRIBE or PSUBSCRIBE with these names: what the client is told if it cannot be; then nothing
  // has changed.
  std::optional<std::string> subscribe(const RespArgs& args, RespWriter& out);
  // UNSUBSCRIBE or PUNSUBSCRIBE: of these, or of all.
  void unsubscribe(const RespArgs& args, RespWriter& out);

  bool empty() const { return total() == 0; }
  std::size_t count(Subscription kind) const { return names(kind).size(); }
  std::size_t memory_bytes() const;

  // Appends what is to be told, about `bytes` of it. An error: it was the last.
  std::optional<std::string> tell(RespWriter& out, const std::string& said, std::size_t bytes,
                                  NotifyMask mask);
  // Appends the messages for one event of a stored key.
  void notify(ByteView key, ByteView event, NotifyMask mask, RespWriter& out) const;
  // Appends the messages for a subscription that the broker has matched.
  void deliver(const pubsub::Topic& topic, ByteView channel, ByteView payload,
               RespWriter& out) const;

 private:
  using KeysByDatabase = std::map<std::size_t, EventFeed::Keys>;
  static KeysByDatabase keys_of(ByteView name, bool pattern);
  void publish(const std::string& channel, ByteView text, RespWriter& out) const;

  using Names = std::set<std::string, std::less<>>;
  const Names& names(Subscription kind) const { return names_[std::to_underlying(kind)]; }
  std::size_t total() const { return names_[0].size() + names_[1].size() + names_[2].size(); }
  void confirm(const RespArgs& args, const ByteView* name, RespWriter& out) const;
  // Call these after the change of `names_`.
  void added(ByteView name, bool pattern);
  void removed(ByteView name, bool pattern);

  pubsub::Broker& broker_;
  pubsub::Subscriber& subscriber_;
  std::size_t broker_bytes_ = 0;
  const OpenStream open_stream_;
  std::size_t watching_ = 0;                // subscriptions that need a feed
  std::map<std::size_t, EventFeed> feeds_;  // by database; empty while there are none
  std::array<Names, 3> names_;              // by Subscription
  std::size_t bytes_ = 0;                   // of their names
};

}  // namespace capstan::net
