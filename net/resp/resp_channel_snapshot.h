// The subscriptions that PUBSUB reports in a script.
//
// Every member runs a CP script, and each knows different subscriptions. The client's node
// therefore puts its own view into the call, if the script may need it.
//
//   v patterns, then for each channel: b name, v subscribers     (notation: core/util/coding.h)
//
// Invariant: a snapshot has all channels that the caller may read, or it is omitted.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "datatypes/script_call.h"
#include "net/resp/resp_channels.h"

namespace capstan::net {

// Whether the source has the name of the command in quotes.
bool names_pubsub(ByteView source);
// Whether the shared script names the command, or an argument does.
bool may_call_pubsub(const ScriptCall& call);

class ChannelSnapshot final : public ChannelView {
 public:
  static constexpr std::size_t kBytesMax = std::size_t{1} << 20;

  // Returns an empty string above kBytesMax.
  static std::string encode(const pubsub::Broker& broker,
                            const std::function<bool(ByteView)>& is_readable);
  // The result refers to `bytes`. Returns nullopt if they are empty or malformed.
  static std::optional<ChannelSnapshot> decode(ByteView bytes);

  std::vector<ByteView> channels() const override;
  std::uint64_t subscribers(ByteView channel) const override;
  std::uint64_t patterns() const override { return patterns_; }

 private:
  std::uint64_t patterns_ = 0;
  std::map<ByteView, std::uint64_t> subscribers_;
};

}  // namespace capstan::net
