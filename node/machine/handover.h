// Hands over this node's AP keyspaces when it is removed, in either kind of cluster.
//
// 1. The membership marks the node as leaving: in the Raft configuration of a CP cluster, or in the
//    default group of an AP cluster. The mark survives restarts.
// 2. The node refuses keyspace writes and leaves each group. A staying member removes it from a
//    group after storing the whole replica (ap/gossip/members.h). The node gives up the Raft
//    leadership, because the leader must write in a group to finish a mode switch.
// 3. The node reports its orphans and conflicts, waits for fenced mode switches and confirms its
//    removal to the Raft leader. The leader refuses if the node has missed a keyspace change.
// 4. In an AP cluster, the default group then releases the node in the same way as in step 2.
#pragma once

#include <cstdint>
#include <optional>

#include "engine/engine.h"
#include "node/machine/group_table.h"
#include "node/machine/requests.h"

namespace capstan::node {

class KeyspaceGroups;

class Handover {
 public:
  // The references must outlive this object.
  Handover(const EngineConfig& config, const GroupTable& groups)
      : config_(config), groups_(groups) {}

  // Call after the log has applied entries and before keyspaces resume waiting requests.
  void follow_membership();
  void tick(const KeyspaceGroups& keyspaces);

  // Why this node accepts no writes in AP keyspaces.
  const std::optional<Refusal>& refusal() const { return refusal_; }
  // The node has left all its AP keyspaces in this process, and owes nothing.
  bool is_complete() const { return is_complete_; }

 private:
  enum class Stage : std::uint8_t { kMember, kLeaving, kRemoved };

  bool leave_groups(const KeyspaceGroups& keyspaces);  // true once nothing is left to hand over
  void confirm(cp::Engine& log);
  void resign(cp::Engine& log);
  const ReplicationGroup& cluster() const { return groups_.default_group(); }

  const EngineConfig& config_;
  const GroupTable& groups_;
  Stage stage_ = Stage::kMember;
  bool is_complete_ = false;
  std::optional<Refusal> refusal_;
  InternalRequests requests_;
};

}  // namespace capstan::node
