// Transfers the state, in chunks, to a member that the log can no longer bring up to date.
//
// The chunks of one transfer share a random number. Nothing of a transfer is visible on the
// follower before it is installed.
#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>
#include <functional>
#include <optional>
#include <set>
#include <vector>

#include "cp/engine/context.h"
#include "cp/engine/log_writer.h"
#include "cp/engine/membership.h"
#include "cp/state/state_walk.h"

namespace capstan::cp {

// The leader's side. It walks a frozen view of the base, for one follower at a time. At most
// kWindow chunks are unacknowledged, and those are kept for retransmission. Raft learns the result.
class SnapshotSender {
 public:
  static constexpr std::size_t kWindow = 8;

  SnapshotSender(const Context& ctx, const Membership& members, const PastLog& past)
      : ctx_(ctx), members_(members), past_(past) {}

  void request(MemberId to) { requested_.insert(to); }
  // Sends at most one new chunk, because the event loop has other work.
  void advance();
  void on_reply(MemberId from, Term term, const SnapshotReply& reply);

 private:
  struct Transfer {
    MemberId to;
    std::uint64_t number;
    StateWalk walk;
    bool to_witness;  // it gets the position and no data
    Micros progress_at, resent_at;
    std::uint32_t sequence = 0;
    bool final_sent = false;
    std::deque<SnapshotChunk> unacknowledged = {};
  };
  void begin(MemberId to);
  void finish(bool sent);

  const Context& ctx_;
  const Membership& members_;
  const PastLog& past_;
  std::set<MemberId> requested_;
  std::optional<Transfer> transfer_;
};

// The follower's side. It accepts chunks only in order, and acknowledges them when they are staged.
class SnapshotReceiver {
 public:
  SnapshotReceiver(const Context& ctx, LogWriter& log) : ctx_(ctx), log_(log) {}

  // `staged` runs when the chunk is on disk, unless the chunk is dropped.
  void on_chunk(MemberId from, Term term, SnapshotChunk chunk,
                std::move_only_function<void()> staged);
  // True if a whole snapshot is staged and no checkpoint is running. Drops an obsolete snapshot.
  bool is_ready_to_install();
  // Restarts the log behind the installed snapshot, and then confirms it to the leader.
  void on_installed();

  // True while a snapshot of the current leader is arriving or being installed.
  bool is_receiving() const {
    return from_ && term_ == ctx_.raft.term() && ctx_.raft.wants_snapshot(last_);
  }
  const std::vector<EntryId>& terms() const { return terms_; }  // see SnapshotChunk
  std::uint64_t received_bytes() const { return received_bytes_; }
  std::uint64_t total_bytes() const { return total_bytes_; }  // the leader's estimate; 0: none

 private:
  SnapshotReply reply(bool installed) const {
    return {last_, number_, ctx_.raft.hello().life, staged_, installed};
  }

  const Context& ctx_;
  LogWriter& log_;
  MemberId from_;  // 0: no transfer is running
  Term term_;
  std::uint64_t number_ = 0;
  EntryId last_;
  std::vector<EntryId> terms_;
  std::uint32_t received_ = 0, staged_ = 0;  // chunks
  bool final_received_ = false;
  std::uint64_t received_bytes_ = 0, total_bytes_ = 0;
};

}  // namespace capstan::cp
