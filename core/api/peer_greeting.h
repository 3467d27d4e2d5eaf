// What a transport tells the node about a peer that wants a link, and what the node decides.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "core/util/time.h"
#include "core/util/types.h"

namespace capstan {

struct PeerGreeting {
  MemberId member;
  std::string name = {};
  NodeId disk = {};
  std::string address = {};    // where the peer accepts connections
  bool formed = false;         // its cluster stores its own member list
  std::string lifecycle = {};  // opaque to the transport; empty before release 0.3.0
};

// The link that the same member has already.
struct LiveLink {
  PeerGreeting peer;
  Micros heard_at = 0;  // monotonic
};

struct PeerVerdict {
  enum class Kind : std::uint8_t {
    kAccept,
    kRefuse,  // send `reason` to the peer
    kDefer,   // close the connection, and test whether the existing link is alive
  };
  Kind kind = Kind::kAccept;
  std::string reason = {};
};

// A refusal is plain text, so these parts of it are protocol. Release 0.1.0 sends them too.
inline constexpr std::string_view kRefusalOfRemoved = " was removed from the cluster";
inline constexpr std::string_view kRefusalOfOtherCluster = " is not in the same cluster as ";
inline constexpr std::string_view kRefusalOfWrongAddress = ": check --join";
inline constexpr std::string_view kRefusalOfDuplicate = "two running nodes are named ";
// From release 0.3.0. The epoch of the default keyspace follows, or 0 if that is in CP mode.
inline constexpr std::string_view kRefusalOfFoundingMode = "; the default AP epoch is ";

}  // namespace capstan
