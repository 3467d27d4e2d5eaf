// Selects the active cluster version from the announcements of the peers. It does no I/O.
//
// The node activates a version when every member is connected and supports it, or when a peer has
// activated it. The founders of an AP cluster do not wait for the other members. The active version
// never decreases and never exceeds the supported version.
#pragma once

#include <algorithm>
#include <map>
#include <vector>

#include "core/util/cluster_version.h"
#include "engine/engine.h"

namespace capstan::node {

class VersionNegotiator {
 public:
  VersionNegotiator(MemberId self, NodeVersions versions) : self_(self), versions_(versions) {}

  NodeVersions versions() const { return versions_; }
  bool finished() const { return versions_.active == versions_.supported; }

  void announced(MemberId peer, NodeVersions theirs) {
    if (!compatible(versions_, theirs)) return;
    supported_by_[peer] = theirs.supported;
    versions_.active = std::max(versions_.active, theirs.active);
  }

  // A disconnected peer may return with an older binary.
  void disconnected(MemberId peer) { supported_by_.erase(peer); }

  // The node has founded a cluster with its connected peers.
  void found() {
    ClusterVersion common = versions_.supported;
    for (const auto& [peer, supported] : supported_by_) common = std::min(common, supported);
    versions_.active = std::max(versions_.active, common);
  }

  void update(const std::vector<Member>& members) {
    // A node that is joining or was removed may not know every member.
    if (std::ranges::find(members, self_, &Member::id) == members.end()) return;
    ClusterVersion common = versions_.supported;
    for (const Member& member : members) {
      if (member.id == self_) continue;
      const auto peer = supported_by_.find(member.id);
      if (peer == supported_by_.end()) return;
      common = std::min(common, peer->second);
    }
    versions_.active = std::max(versions_.active, common);
  }

 private:
  MemberId self_;
  NodeVersions versions_;
  std::map<MemberId, ClusterVersion> supported_by_;
};

}  // namespace capstan::node
