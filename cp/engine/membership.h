// This member's view of the cluster: its peers, their names, and the Hello messages to them.
//
// The view follows Raft's configurations at each refresh(). A name is never forgotten. Removal is
// final: a removed member has no peers.
#pragma once

#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "cp/engine/context.h"

namespace capstan::cp {

class Membership {
 public:
  explicit Membership(const Context& ctx);

  // Returns true if the configurations have changed since the last call.
  bool refresh();
  // Returns true once, when the removal of this member is committed.
  bool detect_removal();

  void greet(MemberId peer) const;
  void greet_all() const;
  void on_hello(MemberId from, const Hello& hello);
  // A link leads to one disk. A Hello of another disk is probably left from a closed link, and Raft
  // would take the current disk for replaced. It counts as lost unless it is repeated.
  bool accepts(MemberId from, const Hello& hello);
  void on_link(MemberId peer) { link_disks_.erase(peer); }

  std::uint64_t version() const { return version_; }
  std::vector<Member> linked() const;  // see Engine::linked()
  const std::vector<MemberId>& peers() const { return peers_; }
  const std::string& name_of(MemberId member) const;  // empty if it is unknown
  bool is_witness(MemberId member) const { return witnesses_.contains(member); }
  // Leader: true if the member is reachable and close to the end of the log.
  bool is_caught_up(MemberId member) const;
  // Leader: true if commits wait for this voter, because the others are unreachable or far behind.
  bool quorum_needs(MemberId member) const;
  bool removed() const { return removed_; }
  std::string removed_text() const;
  Refusal witness_refusal() const;

 private:
  const Context& ctx_;
  std::uint64_t version_ = UINT64_MAX;
  std::vector<MemberId> peers_;
  std::set<MemberId> witnesses_;  // may include this member
  std::map<MemberId, std::string> names_;
  std::map<MemberId, std::uint64_t> peer_starts_;  // DiskMark::nonce
  struct LinkDisk {
    NodeId id;
    int contradictions = 0;  // consecutive Hello messages of other disks
  };
  std::map<MemberId, LinkDisk> link_disks_;
  bool removed_ = false;
};

}  // namespace capstan::cp
