// The cluster version selects the replicated commands, peer messages and file formats in use.
//
// A node can read every version up to kNewest. It writes a format only after the cluster has
// activated the version that introduced it. The active version never decreases.
#pragma once

#include <cstdint>

namespace capstan {

enum class ClusterVersion : std::uint8_t {
  k1 = 1,  // Capstan 0.1.0, which does not negotiate
  k2 = 2,
  k3 = 3,  // quorum messages, and more settings in keyspace rules
  k4 = 4,  // AP expiry that keeps concurrent renewals
  k5 = 5,  // the formats of release 0.5.0
  kNewest = k5,
};

struct NodeVersions {
  ClusterVersion supported = ClusterVersion::k1;
  ClusterVersion active = ClusterVersion::k1;
  friend bool operator==(const NodeVersions&, const NodeVersions&) = default;
};

// Whether each of two nodes can read what the other one sends.
constexpr bool compatible(NodeVersions a, NodeVersions b) {
  return a.active <= b.supported && b.active <= a.supported;
}

constexpr int number_of(ClusterVersion version) { return static_cast<int>(version); }

}  // namespace capstan
