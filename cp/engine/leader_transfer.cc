#include "cp/engine/leader_transfer.h"

#include <algorithm>
#include <string>
#include <utility>

#include "core/util/trace.h"
#include "cp/raft/mutants.h"

namespace capstan::cp {

std::optional<Refusal> LeaderTransfer::request(MemberId target, Answer& answer) {
  const auto refuse = [](Reason reason, const std::string& why) {
    return Refusal{reason, "refused: " + why};
  };
  Raft& raft = ctx_.raft;
  const std::string& name = members_.name_of(target);
  if (!raft.is_leader()) {
    const std::string& leader = members_.name_of(raft.leader());
    return refuse(
        Reason::kLeaderOnly,
        ctx_.config.name + " is not the leader; " +
            (leader.empty() ? "no leader is reachable." : "send the request to " + leader + "."));
  }
  if (name.empty()) {
    return refuse(Reason::kBadTransferee, "no member has that ID; see capstan members --json.");
  }
  if (raft.is_witness(target)) {
    return refuse(Reason::kBadTransferee, name + " is a witness and cannot become the leader.");
  }
  if (target == ctx_.config.self) {
    Reply done = ctx_.reply();
    done.body = MoveLeaderResult{};
    answer(std::move(done));
    return std::nullopt;
  }
  if (requested_ || raft.transferring()) {
    return refuse(Reason::kOverloaded, "a leadership transfer is already in progress.");
  }
  if (!raft.transfer_leadership(target)) {
    return refuse(Reason::kTimeout, name + " is unreachable or is not a voter; " +
                                        ctx_.config.name + " remains the leader.");
  }
  requested_ = Requested{target, std::move(answer), ctx_.now.monotonic};
  return std::nullopt;
}

void LeaderTransfer::poll() {
  if (!requested_) return;
  const bool moved = ctx_.raft.leader() == requested_->target;
  const bool given_up = ctx_.raft.is_leader() && !ctx_.raft.transferring();
  if (!moved && !given_up && ctx_.since(requested_->since) < 3 * kSecond && !ctx_.stopping) return;
  Requested done = *std::exchange(requested_, std::nullopt);
  Reply out = ctx_.reply();
  if (moved) {
    out.body = MoveLeaderResult{};
  } else {
    out.outcome = Outcome::kUnknown;
    out.reason = ctx_.stopping ? Reason::kShuttingDown : Reason::kTimeout;
    out.detail = "unknown: " + members_.name_of(done.target) +
                 " did not become the leader within " + seconds_text(ctx_.since(done.since)) +
                 "; the transfer may still complete. Check with: capstan status";
  }
  done.answer(std::move(out));
}

void LeaderTransfer::tick(bool degraded) {
  constexpr Micros kBurst = 2 * kSecond, kBackoffMin = 4 * kSecond, kBackoffMax = 60 * kSecond;
  const Micros now = ctx_.now.monotonic;
  if (!degraded && std::exchange(has_handed_over_, false)) next_attempt_at_ = backoff_ = 0;
  if (degraded && ctx_.raft.is_leader() && !ctx_.stopping) {
    if (now < next_attempt_at_) return;
    if (burst_ends_at_ < 0) {
      if (backoff_ == 0 || now - next_attempt_at_ >= kBackoffMax) backoff_ = kBackoffMin;
      burst_ends_at_ = now + kBurst;
    }
    tell_to_campaign(successor_);
    next_attempt_at_ = now + kResendAfter;
    if (now < burst_ends_at_) return;
  }
  // A successor with the same fault would hand the leadership back at once.
  if (degraded && burst_ends_at_ >= 0 && !Mutants::on(Mutant::kHandoverWithoutBackoff)) {
    has_handed_over_ = !ctx_.raft.is_leader();
    next_attempt_at_ = now + backoff_;
    backoff_ = std::min(2 * backoff_, kBackoffMax);
  }
  burst_ends_at_ = -1;
  successor_ = {};
}

void LeaderTransfer::on_connected(MemberId peer) {
  if (burst_ends_at_ >= 0 && (!successor_ || successor_ == peer)) tell_to_campaign(peer);
}

// Member 0 lets Raft choose.
void LeaderTransfer::tell_to_campaign(MemberId member) {
  const MemberId told = ctx_.raft.tell_to_campaign(member);
  if (!told || std::exchange(successor_, told) == told) return;
  trace(Level::kWarn, "hands_over",
        ctx_.config.name + " is degraded; transferring leadership to " + members_.name_of(told));
}

}  // namespace capstan::cp
