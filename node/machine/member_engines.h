// The engines of one node, as the membership components use them in either kind of cluster.
#pragma once

#include <functional>
#include <optional>
#include <vector>

#include "engine/engine.h"

namespace capstan::ap {
class Engine;
}
namespace capstan::cp {
class Engine;
}

namespace capstan::node {

struct MemberEngines {
  std::function<cp::Engine*()> log;         // null: an AP cluster without keyspaces
  std::function<ap::Engine*()> gossip;      // the default group; null in a CP cluster
  std::function<ap::Engine*(Epoch)> group;  // an AP keyspace; null until it is open

  // The engine that decides the membership.
  Engine& owner() const;
  // These ignore Raft configurations that are not applied yet.
  std::vector<Member> members() const;
  std::optional<Member> member(MemberId id) const;
  bool is_leaving(MemberId id) const;
  bool was_removed(MemberId id) const;
  // Includes keyspaces that are switching to AP mode or are waiting for orphans.
  bool has_ap_keyspaces() const;
};

}  // namespace capstan::node
