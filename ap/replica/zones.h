// Decides which links between zones carry AP data. It reads the peers' heartbeats and has no state.
//
//   zone a                        zone b
//   origin ─► its own zone        gateway ─► the rest of its zone
//      └───────────────────────────►┘
//
// Each heartbeat names the sender's zone, and the members of other zones that it can fetch from.
// The gateway of a zone for a remote member is the reachable member with the lowest ID that lists
// it. That member's pushes go to the gateway, and only the gateway pulls from it.
//
// The nodes need not agree on a gateway. Two gateways cost bandwidth, and a missing one delays a
// write until the next heartbeat. A member without a zone is near to all others.
//
// Invariant: if a replica may not pull from a peer, a reachable member of its zone has announced
// that it can. Each chain of such members ends, because their IDs fall.
#pragma once

#include <optional>

#include "ap/replica/peer_table.h"
#include "ap/replica/replica_io.h"

namespace capstan::ap {

class Zones {
 public:
  Zones(const ReplicaOptions& options, const PeerTable& peers) : options_(options), peers_(peers) {}

  // Heartbeats carry zones from cluster version 5.
  bool is_active() const {
    return !options_.zone.empty() && options_.cluster_version() >= ClusterVersion::k5;
  }
  // Both are false unless this replica and the peer have a zone.
  bool is_local(MemberId peer) const;
  bool is_remote(MemberId peer) const;

  // The member that passes this replica's pushes on to the zone of `peer`, which is remote.
  // Nullopt if no member of that zone has announced that it can.
  std::optional<MemberId> gateway_to(MemberId peer) const;
  bool may_pull_from(MemberId peer) const;
  // Whether a reachable member of this zone would be the gateway if it had the same links.
  bool has_senior() const;

 private:
  const ReplicaOptions& options_;
  const PeerTable& peers_;
};

}  // namespace capstan::ap
