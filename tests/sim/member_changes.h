// Members that come, are promoted and leave while everything else strikes: who is asked, at which
// node, and which machine belongs to whom.
//
// A machine stands for one member at a time. Once its removal is answered it goes on as a zombie
// for a while; before it is added again it gets an empty disk and another id. An addition of which
// nobody knows whether it happened is started all the same: if it did not, a stranger asks for ever
// and nobody listens.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "tests/sim/counters.h"
#include "tests/sim/fault_log.h"
#include "tests/sim/options.h"
#include "tests/sim/sim_net.h"
#include "tests/sim/sim_node.h"
#include "tests/sim/world.h"

namespace capstan::sim {

class FaultModel;

class MemberChanges {
 public:
  // A removal can be submitted kBacklogTime after its fault. A request to a node that has died
  // stays open for kAnswerWait.
  static constexpr Micros kBacklogTime = 500 * kMillisecond, kAnswerWait = 6 * kSecond;

  MemberChanges(World& world, const Options& options, Counters& counters, Nodes& nodes,
                SimNet& net, FaultLog& log, const FaultModel& model);

  void strike();
  // Requests that are not answered yet.
  int open() const { return open_; }
  // Not a member as far as anybody was told, and not to be started by others.
  bool absent(int node) const;
  // The machine has started as a member, and no removal of it has been confirmed.
  bool is_member(int node) const;
  // A removal of this member is pending, has succeeded or has an unknown outcome.
  bool may_leave(MemberId member) const { return leaving_.contains(member); }
  // An addition or a removal may have taken effect.
  bool changed() const { return removed_ || added_; }
  // Everybody is asked: the machines of the committed configuration of the highest index (AP: of
  // the group that all see alike). Those of others stop for good. Empty: none leads, or a change is
  // under way.
  std::vector<int> settle();
  // AP: somebody was removed who may have had writes that nobody else has.
  bool lost() const { return lost_; }
  // A member may have been removed without handing over its keyspaces.
  bool skipped_handover() const { return skipped_handover_; }
  // Somebody was removed, or perhaps.
  bool removed() const { return removed_; }
  // AP: whom each node sees, for people.
  std::string views() const;

 private:
  void add();
  void copy_base(SimNode& to);
  void remove();
  void remove(int number, int at);
  void remove_with_backlog(int number);
  void remove_each_other();
  void move();
  bool lists_addresses(const std::vector<int>& members) const;
  void promote();
  std::vector<int> settled_raft() const;
  std::vector<int> settled_group();
  void remove_again(MemberId ghost);
  // Asks the node `at`, or a random one. False: that node is down.
  bool ask(MemberChangeRequest request, std::move_only_function<void(const Reply&)> then,
           int at = -1);
  int pick() { return nodes_.pick(world_.rng.faults); }

  World& world_;
  Counters& counters_;
  Nodes& nodes_;
  SimNet& net_;
  FaultLog& log_;
  const FaultModel& model_;
  const bool ap_;
  const bool witnesses_;  // some newcomers are to be one
  const bool keyspaces_;
  std::set<int> out_;
  std::map<int, std::uint64_t> added_in_life_;  // SimNode::life() before a newcomer starts
  std::multiset<MemberId> leaving_;
  bool added_ = false;
  int open_ = 0;
  bool lost_ = false, removed_ = false, skipped_handover_ = false, settled_ = false;
  std::set<MemberId> undecided_;  // CP: removals with an unknown outcome
};

}  // namespace capstan::sim
