// The names and permissions of pub/sub channels, and the commands PUBLISH and PUBSUB.
//
// A channel has the permissions and the availability of the key with its name. A pattern has those
// of all keys that begin with its literal prefix.
#pragma once

#include <cstddef>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "datatypes/databases.h"
#include "net/pubsub/broker.h"
#include "net/resp/resp_commands.h"
#include "net/service/handler.h"

namespace capstan::net {

// Each message is matched against every pattern, at a cost of up to the product of their lengths.
inline constexpr std::size_t kChannelNameBytesMax = 1024;
inline constexpr std::string_view kSwitchChannel = "+switch-master";

// A shard channel is an ordinary channel whose replies and messages have other names.
enum class Subscription : std::uint8_t { kChannel, kPattern, kShardChannel };

// The prefixes of the notification channels of a database: __keyspace@N__: and __keyevent@N__:
struct NotificationPrefixes {
  std::string keyspace, keyevent;
};
const NotificationPrefixes& notification_prefixes(std::size_t database);

// Only the node publishes to these two kinds. Sentinel's channels need no permission or quorum.
bool is_notification_channel(ByteView name, std::size_t databases = kDatabases);
bool is_sentinel_channel(ByteView name);

std::optional<Refusal> check_publish(Handler& node, const Caller& caller, ByteView channel);
std::optional<Refusal> check_subscribe(Handler& node, const Caller& caller, ByteView name,
                                       bool is_pattern);
std::optional<Refusal> check_receive(Handler& node, const Caller& caller, ByteView channel);

// The subscriptions that one caller may see.
class ChannelView {
 public:
  virtual ~ChannelView() = default;
  virtual std::vector<ByteView> channels() const = 0;  // sorted
  virtual std::uint64_t subscribers(ByteView channel) const = 0;
  virtual std::uint64_t patterns() const = 0;
};

// Whether a PUBSUB command visits all channels.
bool lists_channels(const RespArgs& args);
void write_pubsub(RespWriter& out, const RespArgs& args, const ChannelView& view);
// PUBSUB on a connection. It writes nothing if it returns a refusal.
std::optional<Refusal> write_pubsub(RespWriter& out, const RespArgs& args, Handler& node,
                                    const Caller& caller, const pubsub::Broker& broker);

// `name` is that of the subscription.
void write_message(RespWriter& out, Subscription kind, ByteView name, ByteView channel,
                   ByteView payload);

}  // namespace capstan::net
