// Sends log entries from the leader's disk to followers that are behind Raft's in-memory window.
//
// Raft treats such a follower as one that receives a snapshot. Its acknowledgements count, and Raft
// takes over when it reaches the window. A follower gets a snapshot if the disk lacks its entries.
//
// Each follower has at most one batch in flight, and only applied entries are sent. The rate starts
// low because client writes have priority. It doubles whenever a second has not reduced the lag by
// a thirtieth.
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <vector>

#include "cp/engine/context.h"
#include "cp/engine/past_log.h"
#include "cp/engine/snapshot.h"

namespace capstan::cp {

class LogCatchUp {
 public:
  LogCatchUp(const Context& ctx, const PastLog& past, SnapshotSender& snapshots)
      : ctx_(ctx), past_(past), snapshots_(snapshots) {}

  // Takes a follower from Ready::need_snapshot.
  void begin(MemberId to);
  void advance();
  // The logs diverge earlier than assumed, so the catch-up restarts further back.
  void on_rejected(MemberId from, const AppendReply& reply);

 private:
  static constexpr std::size_t kBatchBytesMin = std::size_t{64} * 1024;
  struct Follower {
    EntryId has;                 // the last entry that both logs are assumed to share
    std::uint64_t position = 0;  // of the WAL group to read next
    Index match;
    Micros progress_at = 0;
    std::uint64_t read = 0;         // identifies the running disk read; 0: none
    std::vector<Entry> batch = {};  // sent and not acknowledged
    Micros begun_at = 0;            // of that batch, including its read
    Micros sent_at = 0;
    std::size_t bytes_per_second = std::size_t{8} * 1024 * 1024;
    std::size_t batch_bytes = kBatchBytesMin;
    Micros rests_until = 0;
    Micros measured_at = 0;
    std::uint64_t lag_bytes = UINT64_MAX;  // at `measured_at`
  };
  bool begin_after(MemberId to, Index has);
  bool advance(MemberId to, Follower& follower, Index match);
  void adjust_rate(Follower& follower, Index match) const;
  void read_batch(MemberId to, Follower& follower);
  void on_read(MemberId to, Follower& follower, const std::vector<RecoveredRecord>& records);
  void send_batch(MemberId to, Follower& follower) const;
  void send_snapshot(MemberId to);

  const Context& ctx_;
  const PastLog& past_;
  SnapshotSender& snapshots_;
  std::map<MemberId, Follower> followers_;
  std::uint64_t last_read_ = 0;
};

}  // namespace capstan::cp
