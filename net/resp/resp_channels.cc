#include "net/resp/resp_channels.h"

#include <array>
#include <span>
#include <utility>
#include <vector>

namespace capstan::net {
namespace {

std::optional<Refusal> check_channel(const Handler& node, ByteView name) {
  if (name.size() > kChannelNameBytesMax) {
    return Refusal{Reason::kTooLarge, "refused: a channel name or pattern must not exceed " +
                                          std::to_string(kChannelNameBytesMax) + " bytes"};
  }
  if (node.cluster_version() < ClusterVersion::k3) {
    return Refusal{Reason::kNotSupported,
                   "refused: pub/sub requires cluster version 3, which becomes active when a new "
                   "cluster has formed, or when all members are upgraded"};
  }
  return std::nullopt;
}

class CurrentChannels final : public ChannelView {
 public:
  CurrentChannels(Handler& node, const Caller& caller, const pubsub::Broker& broker)
      : node_(node), caller_(caller), broker_(broker) {}

  std::vector<ByteView> channels() const override {
    std::vector<ByteView> names;
    for (const ByteView name : broker_.names(pubsub::Topic::Kind::kChannel)) {
      if (!check_receive(node_, caller_, name)) names.push_back(name);
    }
    return names;
  }
  std::uint64_t subscribers(ByteView channel) const override {
    return broker_.count({pubsub::Topic::Kind::kChannel, std::string(channel)});
  }
  std::uint64_t patterns() const override {
    return broker_.names(pubsub::Topic::Kind::kPattern).size();
  }

 private:
  Handler& node_;
  const Caller& caller_;
  const pubsub::Broker& broker_;
};

bool counts_subscribers(const RespArgs& args) {
  return is_word(args[1], "numsub") || is_word(args[1], "shardnumsub");
}

void write_channel_names(RespWriter& out, ByteView pattern, std::vector<ByteView> names) {
  GlobMatcher glob{std::string(pattern)};
  std::erase_if(
      names, [&](ByteView name) { return is_notification_channel(name) || !glob.matches(name); });
  if (glob.exceeded()) return out.limit_error(GlobMatcher::limit_error());
  out.array(names.size());
  for (const ByteView name : names) out.bulk(name);
}

}  // namespace

const NotificationPrefixes& notification_prefixes(std::size_t database) {
  static const auto prefixes = [] {
    std::array<NotificationPrefixes, kDatabases> all;
    for (std::size_t i = 0; i < kDatabases; ++i) {
      const std::string suffix = std::to_string(i) + "__:";
      all[i] = {"__keyspace@" + suffix, "__keyevent@" + suffix};
    }
    return all;
  }();
  return prefixes.at(database);
}

bool is_notification_channel(ByteView name, std::size_t databases) {
  for (std::size_t database = 0; database < databases && name.starts_with("__key"); ++database) {
    const auto& [keyspace, keyevent] = notification_prefixes(database);
    if (name.starts_with(keyspace) || name.starts_with(keyevent)) return true;
  }
  return false;
}

bool is_sentinel_channel(ByteView name) {
  return name == kSwitchChannel || name == "+slave-reconf-done" || name == "+replica-reconf-done";
}

std::optional<Refusal> check_publish(Handler& node, const Caller& caller, ByteView channel) {
  if (is_notification_channel(channel) || is_sentinel_channel(channel)) {
    return Refusal{Reason::kInvalid, "refused: only the server publishes to this channel"};
  }
  PutRequest put;
  put.key = channel;
  if (auto refusal = node.denied(caller, std::move(put))) return refusal;
  if (auto refusal = check_channel(node, channel)) return refusal;
  if (!node.has_lost_quorum() || node.mode_of(channel) == Mode::kAp) return std::nullopt;
  return Refusal{Reason::kNoQuorum, "refused: this node has no quorum. Use another node."};
}

std::optional<Refusal> check_subscribe(Handler& node, const Caller& caller, ByteView name,
                                       bool is_pattern) {
  if (is_sentinel_channel(name)) return std::nullopt;
  KeyRange keys{std::string(name), ""};
  if (is_pattern && glob_prefix(name) != name) {
    keys = range_of_glob(name);
    if (keys.key.empty()) keys.key.push_back('\0');
    if (keys.end.empty()) keys.end.push_back('\0');
  }
  if (auto refusal = node.denied(caller, RangeRequest{.range = keys})) return refusal;
  return check_channel(node, name);
}

std::optional<Refusal> check_receive(Handler& node, const Caller& caller, ByteView channel) {
  if (is_sentinel_channel(channel)) return std::nullopt;
  return node.denied(caller, RangeRequest{.range = {std::string(channel), ""}});
}

bool lists_channels(const RespArgs& args) {
  return (is_word(args[1], "channels") || is_word(args[1], "shardchannels")) && args.size() <= 3;
}

void write_pubsub(RespWriter& out, const RespArgs& args, const ChannelView& view) {
  if (lists_channels(args)) {
    write_channel_names(out, args.size() == 3 ? args[2] : "*", view.channels());
  } else if (is_word(args[1], "numpat") && args.size() == 2) {
    out.number(static_cast<std::int64_t>(view.patterns()));
  } else if (counts_subscribers(args)) {
    const auto channels = std::span(args).subspan(2);
    out.array(2 * channels.size());
    for (const ByteView channel : channels) {
      out.bulk(channel);
      out.number(static_cast<std::int64_t>(view.subscribers(channel)));
    }
  } else {
    out.error(
        "ERR PUBSUB supports only [SHARD]CHANNELS [pattern], [SHARD]NUMSUB [channel ...] and "
        "NUMPAT");
  }
}

std::optional<Refusal> write_pubsub(RespWriter& out, const RespArgs& args, Handler& node,
                                    const Caller& caller, const pubsub::Broker& broker) {
  if (auto refusal = node.denied(caller, StatusRequest{.needs_login = true})) return refusal;
  if (counts_subscribers(args)) {
    for (const ByteView channel : std::span(args).subspan(2)) {
      if (auto refusal = check_receive(node, caller, channel)) return refusal;
    }
  }
  write_pubsub(out, args, CurrentChannels(node, caller, broker));
  return std::nullopt;
}

void write_message(RespWriter& out, Subscription kind, ByteView name, ByteView channel,
                   ByteView payload) {
  constexpr ByteView kTypes[] = {"message", "pmessage", "smessage"};
  out.push(kind == Subscription::kPattern ? 4 : 3);
  out.bulk(kTypes[std::to_underlying(kind)]);
  if (kind == Subscription::kPattern) out.bulk(name);
  out.bulk(channel);
  out.bulk(payload);
}

}  // namespace capstan::net
