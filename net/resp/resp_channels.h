// The names and permissions of pub/sub channels, and the commands PUBLISH and PUBSUB.
//
// A channel has the permissions and the availability of the key with its name. A pattern has those
// of all keys that begin with its literal prefix.
#pragma once

#include <cstddef>
#include <optional>
#include <string>
#include <string_view>

#include "net/pubsub/broker.h"
#include "net/resp/resp_commands.h"
#include "net/service/handler.h"

namespace capstan::net {

// Each message is matched against every pattern, at a cost of up to the product of their lengths.
inline constexpr std::size_t kChannelNameBytesMax = 1024;
inline constexpr std::string_view kKeyspaceChannels = "__keyspace@0__:";
inline constexpr std::string_view kKeyeventChannels = "__keyevent@0__:";
inline constexpr std::string_view kSwitchChannel = "+switch-master";

// Only the node publishes to these two kinds. Sentinel's channels need no permission or quorum.
bool is_notification_channel(ByteView name);
bool is_sentinel_channel(ByteView name);

std::optional<Refusal> check_publish(Handler& node, const Caller& caller, ByteView channel);
std::optional<Refusal> check_subscribe(Handler& node, const Caller& caller, ByteView name,
                                       bool is_pattern);
std::optional<Refusal> check_receive(Handler& node, const Caller& caller, ByteView channel);

// PUBSUB. It writes nothing if it returns a refusal. It reveals only readable channels.
std::optional<Refusal> write_pubsub(RespWriter& out, const RespArgs& args, Handler& node,
                                    const Caller& caller, const pubsub::Broker& broker);

// `pattern` is null for a subscription to the channel itself.
void write_message(RespWriter& out, const std::string* pattern, ByteView channel, ByteView payload);

}  // namespace capstan::net
