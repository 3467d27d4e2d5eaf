// Detects acknowledged AP writes whose only copies were on disks that have been replaced. It does
// no I/O.
//
// When a peer disconnects, the detector keeps the part of its last heartbeat that this replica
// lacks. Those writes are lost if the peer returns with another disk and no member reports them.
// A write that no surviving node has heard of cannot be detected. A write whose origin still has
// its disk does not count: the origin acknowledges a write only after it has stored it.
// The writes in this node's own corrupted backend are lost if no peer's heartbeat shows them.
//
// Invariant: lost() counts only writes that some peer has reported durable.
#pragma once

#include <cstdint>
#include <optional>
#include <vector>

#include "node/lifecycle/lifecycle_facts.h"

namespace capstan::node {

class LossDetector {
 public:
  // A member can have received writes that its heartbeats do not show yet.
  static constexpr Micros kConfirmAfter = 2 * kSecond;

  void expect(const VersionVector& unsalvaged) { unsalvaged_ = unsalvaged; }
  void peer_left(MemberId peer, const ReplicaFacts& own);
  // `all_connected`: every other member that holds data has a link.
  void update(const ReplicaFacts& own, NodeId own_disk, bool all_connected, Micros now);

  bool lacks_unsalvaged() const { return !unsalvaged_.empty(); }
  bool is_watching() const { return !claims_.empty() || lacks_unsalvaged(); }
  // An upper bound, because an interrupted sync can have delivered some of them.
  std::uint64_t lost() const { return lost_ + corrupted_; }

 private:
  struct Claim {
    MemberId member;
    NodeId disk;
    VersionVector writes;
  };
  std::vector<Claim> claims_;
  std::optional<Micros> missing_since_;
  VersionVector unsalvaged_;
  std::uint64_t lost_ = 0, corrupted_ = 0;
};

}  // namespace capstan::node
