// The leader's membership changes: those that clients request, and its own.
//
// The leader itself promotes joining learners that have caught up, and logs the names and client
// URLs that members report. Changes start one at a time, requested ones first and in order. A
// change starts only if the reachable members form a quorum afterwards.
#pragma once

#include <cstdint>
#include <deque>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "cp/engine/context.h"
#include "cp/engine/membership.h"
#include "cp/engine/quorum_monitor.h"

namespace capstan::cp {

class Reconfiguration {
 public:
  // The refusal of a change that a client of this member requested.
  struct Rejected {
    std::uint64_t sequence = 0;
    Refusal why;
  };

  Reconfiguration(const Context& ctx, const Membership& members, const QuorumMonitor& quorum);

  // Queues a MemberChangeRequest. It came in Forward `number` from a follower, or `from` is 0.
  // The caller delivers a refusal.
  std::optional<Refusal> enqueue(const Command& command, MemberId from = {},
                                 std::uint64_t number = 0);
  // Starts queued changes, and sends refusals to followers. Call it until it returns nullopt.
  std::optional<Rejected> advance();
  void clear() { queue_.clear(); }  // when this member is not the leader
  void tick();
  void describe_member(MemberId member, std::string name, std::vector<std::string> client_urls);
  void forget_removed();

 private:
  struct Pending {
    MemberChangeRequest request;
    std::optional<Principal> who;
    WriteId id;
    MemberId from;
    std::uint64_t number = 0;
  };
  std::optional<Refusal> start(const Pending& change);
  void propose(Config next);
  bool has_reachable_quorum(const Config& next) const;

  const Context& ctx_;
  const Membership& members_;
  const QuorumMonitor& quorum_;
  std::deque<Pending> queue_;
  std::map<MemberId, Member> descriptions_;
};

}  // namespace capstan::cp
