// Tracks whether this member can reach a quorum and a leader, and words the refusals if it cannot.
//
// A member is reachable if a message from it arrived within the election timeout. lost() changes
// only in tick(). The verdicts affect how long clients wait, and never what Raft decides.
#pragma once

#include <algorithm>
#include <cstddef>
#include <map>
#include <string>
#include <string_view>

#include "cp/engine/context.h"
#include "cp/engine/membership.h"

namespace capstan::cp {

class QuorumMonitor {
 public:
  QuorumMonitor(const Context& ctx, const Membership& members) : ctx_(ctx), members_(members) {}

  void on_message(MemberId from) { heard_at_[from] = ctx_.now.monotonic; }
  void on_leader_message() { leader_heard_at_ = ctx_.now.monotonic; }
  void tick();

  bool heard_within(MemberId peer, Micros duration) const;
  bool reaches(MemberId member) const {
    return member == ctx_.config.self || heard_within(member, ctx_.config.election_timeout);
  }
  // The names of the other voters that were heard within `duration`, joined with "and".
  std::string voters_heard_within(Micros duration) const;
  bool hears_leader() const;
  Micros leader_silence() const { return ctx_.since(std::max(leader_heard_at_, started_at_)); }
  Micros started_at() const { return std::max<Micros>(started_at_, 0); }
  bool lost() const { return lost_since_ >= 0; }
  Micros lost_for() const { return lost() ? ctx_.since(lost_since_) : -1; }
  // True if there is no leader, and a request that began at `since` has waited long enough for one.
  bool gives_up_on_leader(Micros since) const;

  // True if a new request should be refused at once: the quorum is lost, or the election is stuck.
  bool unavailable() const {
    return lost() || (leaderless_since_ >= 0 && gives_up_on_leader(leaderless_since_));
  }
  // Explains the lost quorum, or else the missing leader under the reason `otherwise`.
  Refusal refusal(std::string_view advice, Reason otherwise = Reason::kNoLeader) const;
  std::string_view read_advice() const;
  std::string no_quorum_text() const;
  void describe(StatusResult& status) const;

 private:
  bool is_forming() const { return ctx_.raft.standing() == Standing::kFresh; }
  std::size_t reachable_voters() const;
  std::string unreachable_voters(std::string_view separator) const;
  std::string reach_text() const;
  std::string no_leader_text() const;

  const Context& ctx_;
  const Membership& members_;
  std::map<MemberId, Micros> heard_at_;
  std::size_t reachable_before_ = 0;  // at the last tick
  // -1 stands for never, or for a condition that does not hold.
  Micros started_at_ = -1;
  Micros leader_heard_at_ = -1;
  Micros leaderless_since_ = -1;  // although a quorum is reachable
  Micros lost_since_ = -1;
};

}  // namespace capstan::cp
