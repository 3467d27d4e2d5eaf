// Evaluates the assumptions that faults.h states, from the current state of the cluster.
//
// A member counts as damaged from a fault on its disk until its Raft log has durably regained the
// right to vote. The model reads the Raft group of a CP cluster, or the group that manages the
// keyspaces of an AP cluster. The member list of an AP cluster counts as one more configuration.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <vector>

#include "cp/raft/raft.h"
#include "tests/sim/member_changes.h"
#include "tests/sim/options.h"
#include "tests/sim/sim_node.h"

namespace capstan::sim {

class FaultModel {
 public:
  struct Damage {
    bool replaced = false;               // by the operator, who relies on readiness instead
    std::optional<Actor> old_life = {};  // of the Raft log in a restored copy
  };

  FaultModel(const Options& options, const Nodes& nodes, const MemberChanges& members);

  void turned(int node);
  void damaged(int node, Damage damage);

  // Assumptions 1 and 2. `replaces`: the disks that the operator replaced earlier count as intact.
  bool may_damage(int node, bool replaces = false) const;
  bool may_remove(int node) const;
  // Assumption 3, for a copy that was taken while SimNode::life() was `life`.
  bool detects_rollback(int node, std::uint64_t life) const;
  // Assumption 4.
  bool has_staying_peer(int node) const;

  // The member is a founder, or has been ready.
  bool has_joined(int node) const { return joined_.contains(nodes_.at(node).id()); }
  bool is_damaged(int node) const { return damaged_.contains(nodes_.at(node).id()); }
  bool is_rolled_back(int node) const;
  bool any_damaged() const;

 private:
  struct Latest {
    Index index;
    cp::Config config;
  };

  bool is_repaired(const SimNode& node, const Damage& damage) const;
  void note_formation(const cp::Raft& raft);
  void note_marks(const SimNode& node, const cp::Raft& raft);
  std::vector<std::vector<MemberId>> voter_sets() const;
  std::set<MemberId> damaged_members(bool trusts_replaced) const;
  bool tolerates(const std::set<MemberId>& damaged, MemberId leaving) const;

  const Options& options_;
  const Nodes& nodes_;
  const MemberChanges& members_;
  std::map<MemberId, Damage> damaged_;
  std::set<MemberId> joined_;  // the founders, and the members that have been ready
  bool has_formed_ = false;
  bool has_log_;
  Latest committed_;
  std::map<int, Latest> uncommitted_;             // by node
  std::map<std::uint64_t, std::uint64_t> lives_;  // SimNode::life() by DiskMark::nonce
  // For each member, the newest life of each peer that its disk has recorded.
  std::map<MemberId, std::map<MemberId, std::uint64_t>> seen_lives_;
};

}  // namespace capstan::sim
