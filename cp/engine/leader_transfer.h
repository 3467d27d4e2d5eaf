// Transfers leadership, on request or because the leader is degraded.
//
// At most one requested transfer runs. Writes that arrive meanwhile wait for the next leader.
//
// A degraded leader tells the voter with the longest log to campaign, and leads until a voter wins.
// It repeats that in bursts with exponential backoff, because every member may have the same fault.
#pragma once

#include <optional>

#include "cp/engine/context.h"
#include "cp/engine/membership.h"

namespace capstan::cp {

class LeaderTransfer {
 public:
  LeaderTransfer(const Context& ctx, const Membership& members) : ctx_(ctx), members_(members) {}

  // Takes `answer` unless it returns a refusal.
  std::optional<Refusal> request(MemberId target, Answer& answer);
  // Answers the request if the transfer has succeeded, failed or timed out.
  void poll();

  void tick(bool degraded);
  // Repeats the order first on a new connection, because a large packet may break it again.
  void on_connected(MemberId peer);

 private:
  struct Requested {
    MemberId target;
    Answer answer;
    Micros since = 0;
  };
  void tell_to_campaign(MemberId member);

  const Context& ctx_;
  const Membership& members_;
  std::optional<Requested> requested_;
  Micros next_attempt_at_ = 0;
  Micros burst_ends_at_ = -1;     // -1: no burst is running
  Micros backoff_ = 0;            // after the next burst
  MemberId successor_;            // of this burst
  bool has_handed_over_ = false;  // since the node became degraded
};

}  // namespace capstan::cp
