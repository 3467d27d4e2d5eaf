// What a transport tells the node about a peer that wants a link, and what the node decides.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "core/util/time.h"
#include "core/util/types.h"

namespace capstan {

struct PeerGreeting {
  enum class Purpose : std::uint8_t {
    kLink,
    kMemberList,  // an empty node asks who belongs to the cluster
    kSnapshot,    // a joining node asks for its first copy of the data
    kMismatch,    // the configurations differ, so the transport refuses the peer in any case
  };
  MemberId member;
  std::string name = {};
  NodeId disk = {};
  std::string address = {};    // where the peer accepts connections
  bool formed = false;         // its cluster stores its own member list
  std::string lifecycle = {};  // opaque to the transport; empty before release 0.3.0
  // The peer lists this node, but has another cluster ID. The transport refuses it in any case.
  bool other_cluster = false;
  Purpose purpose = Purpose::kLink;
  ClusterId cluster = {};
  std::vector<std::string> listed = {};  // the addresses in its first member list
};

// What a node that refuses a handshake has stored. The numbers are sent to peers.
enum class PeerData : std::uint8_t {
  kUnknown = 0,
  kNone = 1,      // it has neither founded nor met a cluster
  kCluster = 2,   // it belongs to a cluster
  kRestored = 3,  // a restore created that cluster
};

// The link that the same member has already.
struct LiveLink {
  PeerGreeting peer;
  Micros heard_at = 0;  // monotonic
};

// Why a node refuses a handshake. Decisions depend on the cause, and never on the text.
struct PeerRefusal {
  // The numbers are sent to peers. A receiver treats an unknown one as kOther.
  enum class Cause : std::uint8_t {
    kOther = 0,
    kFlags = 1,         // the cluster tokens or the modes differ
    kMemberList = 2,    // the first member lists differ
    kOtherCluster = 3,  // the flags are equal, but the cluster IDs differ
    kWrongAddress = 4,  // the dialled address belongs to another member
    kRemoved = 5,
    kDuplicate = 6,     // another process runs as this member
    kFoundingMode = 7,  // the cluster was founded in the other mode and has switched since
    kStranger = 8,      // the nodes are not members of one cluster (node/lifecycle/admission.h)
  };
  Cause cause = Cause::kOther;
  std::string text = {};
  Epoch default_ap_epoch = {};  // with kFoundingMode; 0 if the default keyspace is in CP mode
  PeerData data = PeerData::kUnknown;
  std::string lifecycle = {};  // as in the greeting of the refusing node; empty before 0.5.0
  friend bool operator==(const PeerRefusal&, const PeerRefusal&) = default;
};

struct PeerVerdict {
  enum class Kind : std::uint8_t {
    kAccept,
    kRefuse,  // send `refusal` to the peer
    kDefer,   // close the connection, and test whether the existing link is alive
  };
  Kind kind = Kind::kAccept;
  PeerRefusal refusal = {};
};

// Releases before 0.4.0 search the text of a refusal for these parts, so the texts must keep them.
inline constexpr std::string_view kRefusalOfRemoved = " was removed from the cluster";
inline constexpr std::string_view kRefusalOfOtherCluster = " is not in the same cluster as ";
inline constexpr std::string_view kRefusalOfWrongAddress = ": check --join";
inline constexpr std::string_view kRefusalOfDuplicate = "two running nodes are named ";
// The default AP epoch follows.
inline constexpr std::string_view kRefusalOfFoundingMode = "; the default AP epoch is ";

}  // namespace capstan
