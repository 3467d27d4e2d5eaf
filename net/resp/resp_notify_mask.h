// The setting notify-keyspace-events, which selects the keyspace notifications that are sent.
//
// The broker shares one mask for all users, and one for each user who has set a mask without the
// root role. The later of the two applies to a subscriber.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "net/pubsub/broker.h"
#include "net/resp/resp_commands.h"

namespace capstan::net {

class NotifyMask {
 public:
  static std::optional<NotifyMask> parse(ByteView flags);
  // AKE if no mask is set.
  static NotifyMask of(const pubsub::Broker& broker, ByteView user);
  // An empty user sets the mask for all.
  void store(pubsub::Broker& broker, ByteView user, Micros unix_time) const;

  bool has(char flag) const;
  bool selects(ByteView event) const;
  std::string text() const;

 private:
  explicit NotifyMask(std::uint64_t bits) : bits_(static_cast<std::uint16_t>(bits)) {}
  friend bool wants_key_misses(const pubsub::Broker& broker);

  std::uint16_t bits_;
};

// A miss changes no data, so it travels through the broker. The payload is the stored key. No
// client can publish to this channel.
inline constexpr ByteView kKeyMissChannel = "__keyevent@0__:keymiss";

// Whether any user's mask has the flag m.
bool wants_key_misses(const pubsub::Broker& broker);
// Makes the plan of a read call `report` for each of its keys that does not exist.
void report_key_misses(RespPlan& plan, std::function<void(ByteView key)> report);

}  // namespace capstan::net
