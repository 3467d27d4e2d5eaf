// Decides whether this member has caught up with the leader, and measures a running log catch-up.
//
// The monitor takes the leader's commit index as a target, and measures the time until that entry
// is durable and applied here. It then takes the next target. The lag is a time, so the verdict
// does not depend on the write rate or the size of entries.
//
// A member has caught up when it reaches a target within kPrompt and has applied an entry of the
// current term. It stays so until a target is kLate old or it loses the leader. The gap between the
// two limits keeps the verdict stable under load.
#pragma once

#include <cstdint>
#include <optional>

#include "cp/engine/context.h"
#include "cp/engine/quorum_monitor.h"

namespace capstan::cp {

class LagMonitor {
 public:
  static constexpr Micros kPrompt = kSecond;
  static constexpr Micros kLate = 4 * kSecond;

  LagMonitor(const Context& ctx, const QuorumMonitor& quorum) : ctx_(ctx), quorum_(quorum) {}

  // Takes a message of the current leader, after Raft has. The log ended at `last_before` until
  // then.
  void on_leader_message(const Message& message, Index last_before);
  void end_turn();

  bool caught_up() const { return caught_up_; }
  Index leader_commit() const { return leader_commit_; }
  // The entries that have arrived while this member was behind, and those that are still to come.
  std::uint64_t received_bytes() const { return received_bytes_; }
  std::optional<std::uint64_t> backlog_bytes() const { return backlog_bytes_; }

 private:
  const Context& ctx_;
  const QuorumMonitor& quorum_;
  Index leader_commit_;     // the highest that any leader has announced
  bool announced_ = false;  // a heartbeat has arrived since the leader was last missing
  std::optional<Index> target_;
  Micros target_at_ = 0;
  bool caught_up_ = false;
  std::uint64_t received_bytes_ = 0;
  std::optional<std::uint64_t> backlog_bytes_;
};

}  // namespace capstan::cp
