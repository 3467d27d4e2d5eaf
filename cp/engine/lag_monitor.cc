#include "cp/engine/lag_monitor.h"

#include <algorithm>
#include <variant>

#include "cp/raft/mutants.h"

namespace capstan::cp {

void LagMonitor::on_leader_message(const Message& message, Index last_before) {
  if (const auto* heartbeat = std::get_if<Heartbeat>(&message.body)) {
    leader_commit_ = std::max(leader_commit_, heartbeat->commit);
    announced_ = true;
  }
  const auto* append = std::get_if<Append>(&message.body);
  if (append == nullptr) return;
  leader_commit_ = std::max(leader_commit_, append->commit);
  const Index last = ctx_.raft.log().last_index();
  if (caught_up_ || last <= last_before) return;
  for (const Entry& entry : append->entries) {
    const bool missed = entry.index < leader_commit_ || append->backlog_bytes > 0;
    if (missed && entry.index > last_before) received_bytes_ += entry.bytes();
  }
  backlog_bytes_ = append->backlog_bytes > 0 ? std::optional(append->backlog_bytes) : std::nullopt;
}

void LagMonitor::end_turn() {
  const Raft& raft = ctx_.raft;
  if (!quorum_.hears_leader()) announced_ = false;
  // Only a heartbeat always carries the whole commit index.
  if (!announced_ && !raft.is_leader()) {
    caught_up_ = false;
    target_.reset();
    return;
  }
  // Commits do not wait for the leader's own disk.
  const Index reached =
      raft.is_leader() ? ctx_.applied.index : std::min(ctx_.applied.index, raft.log().stable());
  const Index newest = std::max(leader_commit_, raft.commit());
  if (target_ && reached < *target_) {
    if (ctx_.since(target_at_) >= kLate) caught_up_ = false;
  } else {
    const bool prompt = reached >= newest || (target_ && ctx_.since(target_at_) <= kPrompt);
    // The commit index of a new leader may be stale until it has committed an entry.
    if (prompt && ctx_.applied.term == raft.term() && raft.matches_leader()) caught_up_ = true;
    target_ = reached >= newest ? std::nullopt : std::optional(newest);
    target_at_ = ctx_.now.monotonic;
  }
  if (Mutants::on(Mutant::kReadyWhileBehind)) caught_up_ = true;
  if (caught_up_) received_bytes_ = 0;
}

}  // namespace capstan::cp
