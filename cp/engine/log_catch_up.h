// Sends log entries from the leader's disk to followers that are behind Raft's in-memory window.
//
// Raft treats such a follower as one that receives a snapshot. Its acknowledgements count, and Raft
// takes over when it reaches the window. A follower gets a snapshot if the disk lacks its entries.
//
// Only applied entries are sent. They are read ahead, and an OrderedTransfer sends them. On a local
// network that would take the processors and disks from client writes, so the reads are paced while
// clients write. The pace starts low, and doubles whenever a second has not reduced the lag by a
// thirtieth. A distant follower and one that the quorum needs are not paced.
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <vector>

#include "cp/engine/context.h"
#include "cp/engine/log_retention.h"
#include "cp/engine/membership.h"
#include "cp/engine/ordered_transfer.h"
#include "cp/engine/past_log.h"
#include "cp/engine/snapshot.h"

namespace capstan::cp {

class LogCatchUp {
 public:
  LogCatchUp(const Context& ctx, const Membership& members, const PastLog& past,
             LogRetention& retention, SnapshotSender& snapshots)
      : ctx_(ctx), members_(members), past_(past), retention_(retention), snapshots_(snapshots) {}

  // Takes a follower from Ready::need_snapshot.
  void begin(MemberId to);
  void advance();
  // Call it after Raft has seen the acknowledgement. Returns true if a catch-up has made progress.
  bool on_accepted(MemberId from);
  // The logs diverge earlier than assumed, so the catch-up restarts further back.
  void on_rejected(MemberId from, const AppendReply& reply);

 private:
  struct Follower {
    Index start;             // the last entry that both logs are assumed to share
    EntryId last_read;       // and handed to `messages`
    std::uint64_t position;  // of the WAL group to read next
    OrderedTransfer messages;
    std::uint64_t read = 0;  // identifies the running disk read; 0: none
    Micros read_at = 0;      // when the last one began
    Micros rests_until = 0;
    bool searching = false;  // the last read found nothing to send
    std::size_t bytes_per_second = std::size_t{8} * 1024 * 1024;
    Micros measured_at = 0;
    std::uint64_t lag_bytes = UINT64_MAX;  // at `measured_at`
  };
  bool begin_after(MemberId to, Index has);
  bool is_paced(MemberId to, const Follower& follower) const;
  void adjust_rate(Follower& follower, Index match) const;
  void read_ahead(MemberId to, Follower& follower);
  void on_read(MemberId to, Follower& follower, const std::vector<RecoveredRecord>& records);
  void enqueue(Follower& follower, std::vector<Entry> entries) const;
  void send_snapshot(MemberId to);

  const Context& ctx_;
  const Membership& members_;
  const PastLog& past_;
  LogRetention& retention_;
  SnapshotSender& snapshots_;
  std::map<MemberId, Follower> followers_;
  std::uint64_t last_read_ = 0;
  Index log_end_;
  Micros log_grew_at_ = 0;
};

}  // namespace capstan::cp
