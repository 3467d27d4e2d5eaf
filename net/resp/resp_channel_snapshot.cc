#include "net/resp/resp_channel_snapshot.h"

#include <algorithm>

#include "core/util/ascii.h"
#include "core/util/coding.h"

namespace capstan::net {

bool names_pubsub(ByteView source) {
  const std::string text = ascii_lower(source);
  return text.contains("'pubsub'") || text.contains("\"pubsub\"");
}

bool may_call_pubsub(const ScriptCall& call) {
  return (call.shared && call.shared->names_pubsub) ||
         std::ranges::any_of(call.arguments, [](ByteView word) { return is_word(word, "pubsub"); });
}

std::string ChannelSnapshot::encode(const pubsub::Broker& broker,
                                    const std::function<bool(ByteView)>& is_readable) {
  using enum pubsub::Topic::Kind;
  std::string bytes;
  put_varint(bytes, broker.names(kPattern).size());
  for (const ByteView name : broker.names(kChannel)) {
    if (!is_readable(name)) continue;
    put_bytes(bytes, name);
    put_varint(bytes, broker.count({kChannel, std::string(name)}));
    if (bytes.size() > kBytesMax) return {};
  }
  return bytes;
}

std::optional<ChannelSnapshot> ChannelSnapshot::decode(ByteView bytes) {
  ChannelSnapshot snapshot;
  Reader in(bytes);
  snapshot.patterns_ = in.varint();
  while (in.ok() && in.left() > 0) {
    const ByteView name = in.bytes();
    snapshot.subscribers_.emplace_hint(snapshot.subscribers_.end(), name, in.varint());
  }
  if (!in.done()) return std::nullopt;
  return snapshot;
}

std::vector<ByteView> ChannelSnapshot::channels() const {
  std::vector<ByteView> names;
  names.reserve(subscribers_.size());
  for (const auto& [name, count] : subscribers_) names.push_back(name);
  return names;
}

std::uint64_t ChannelSnapshot::subscribers(ByteView channel) const {
  const auto found = subscribers_.find(channel);
  return found != subscribers_.end() ? found->second : 0;
}

}  // namespace capstan::net
