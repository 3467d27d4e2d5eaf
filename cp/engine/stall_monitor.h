// Detects gray failures, in which every member is reachable but nothing makes progress.
//
// The causes are a path that drops large packets, a slow link or a disk that does not respond.
// Heartbeats are small and need no disk, so they hide all three. The monitor measures how long the
// oldest entry has been uncommitted, unreplicated, not durable or not taken by the leader. Two
// seconds are reported in `status`, /readyz and the server log.
//
// Source  "Gray Failure: The Achilles' Heel of Cloud-Scale Systems" (2017); docs/design-notes.md
#pragma once

#include <optional>
#include <string>

#include "cp/engine/context.h"
#include "cp/engine/log_ages.h"
#include "cp/engine/log_writer.h"
#include "cp/engine/membership.h"
#include "cp/engine/quorum_monitor.h"

namespace capstan::cp {

class StallMonitor {
 public:
  StallMonitor(const Context& ctx, const Membership& members, const QuorumMonitor& quorum,
               const LogWriter& log)
      : ctx_(ctx), members_(members), quorum_(quorum), log_(log) {}

  void tick(bool writes_pending);
  void on_own_write_applied() { writes_wait_since_ = -1; }
  // Leader: `member` has acknowledged more of a snapshot or of the log from disk.
  void on_catch_up(MemberId member);
  // Logs a trouble when it begins, and then every 30 seconds.
  void log_trouble(const std::optional<std::string>& trouble);

  Micros commit_stall() const;  // 0 on a follower
  Micros disk_stall() const { return disk_waits_since_ < 0 ? 0 : ctx_.since(disk_waits_since_); }
  // True if a leader should transfer leadership. This follows the first report by half a second.
  bool is_stuck() const;
  std::optional<std::string> trouble() const;
  // Adds the stall times and, on a leader, an error for each reachable follower that lags.
  void describe(StatusResult& status) const;

 private:
  bool awaits_catch_up() const;

  const Context& ctx_;
  const Membership& members_;
  const QuorumMonitor& quorum_;
  const LogWriter& log_;
  LogAges ages_;  // empty on a follower
  WriteNumber durable_before_ = 0;
  Micros writes_pending_at_ = 0;
  MemberId awaited_;  // the last member that made progress while the quorum needed it
  Micros awaited_at_ = 0;
  // -1 stands for a condition that does not hold.
  Micros disk_waits_since_ = -1;
  Micros writes_wait_since_ = -1;  // no forwarded write has completed since then
  Micros logged_at_ = -1;
};

}  // namespace capstan::cp
