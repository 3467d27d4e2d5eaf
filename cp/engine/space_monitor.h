// Enforces the storage quota and works around full disks.
//
// Puts pause before a quorum has used up its WAL, so that deletes can still commit. A full follower
// drops the entries that it cannot store, and the leader resends them as after a packet loss. A
// full leader transfers leadership. Everything resumes automatically when space returns.
#pragma once

#include <cstdint>
#include <optional>
#include <set>
#include <string>

#include "cp/engine/context.h"
#include "cp/engine/log_writer.h"
#include "cp/engine/membership.h"
#include "cp/engine/quorum_monitor.h"

namespace capstan::cp {

class SpaceMonitor {
 public:
  SpaceMonitor(const Context& ctx, const Membership& members, const QuorumMonitor& quorum,
               LogWriter& log)
      : ctx_(ctx),
        members_(members),
        quorum_(quorum),
        log_(log),
        quota_bytes_(ctx.config.quota_bytes) {}

  void set_quota(std::uint64_t bytes) { quota_bytes_ = bytes; }
  std::uint64_t quota() const { return quota_bytes_; }
  // Returns true to raise NOSPACE, false to clear it. The result repeats until the change applies.
  std::optional<bool> check_quota(std::uint64_t freeable_bytes);
  void tick();
  // Records a member's own report. Returns true if it is a change.
  bool set_full(MemberId member, bool full) {
    return full ? full_.insert(member).second : full_.erase(member) > 0;
  }

  bool accepts_snapshot() { return !(paused_ = !ctx_.disk.replication_allowed()); }
  // Removes the entries from the first one that this follower cannot store.
  void trim(Append& append);
  std::optional<Refusal> write_refusal(bool adds_data) const;

  bool any_full() const { return !full_.empty(); }
  bool paused() const { return paused_; }  // this follower has no room for the next entry
  std::string paused_text() const;

 private:
  const Context& ctx_;
  const Membership& members_;
  const QuorumMonitor& quorum_;
  LogWriter& log_;
  std::uint64_t quota_bytes_;  // 0: none
  Micros quota_checked_at_ = 0;
  std::set<MemberId> full_;  // may include this member
  bool paused_ = false;
  Micros next_action_at_ = 0;
};

}  // namespace capstan::cp
