// Transfers the state, in chunks, to a member that the log can no longer bring up to date.
//
// The chunks of one transfer share a random number. Nothing of a transfer is visible on the
// follower before it is installed.
#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <vector>

#include "cp/engine/context.h"
#include "cp/engine/log_retention.h"
#include "cp/engine/log_writer.h"
#include "cp/engine/membership.h"
#include "cp/engine/ordered_transfer.h"
#include "cp/state/state_walk.h"

namespace capstan::cp {

// The leader's side. It walks a frozen view of the base for each follower, and holds the log behind
// that view. Raft learns the result.
class SnapshotSender {
 public:
  SnapshotSender(const Context& ctx, const Membership& members, const PastLog& past,
                 LogRetention& retention)
      : ctx_(ctx), members_(members), past_(past), retention_(retention) {}

  // Does nothing if a transfer to that member is running.
  void request(MemberId to);
  bool is_sending(MemberId to) const {
    const auto at = transfers_.find(to);
    return at != transfers_.end() && at->second.term == ctx_.raft.term();
  }
  // Reads about kSnapshotChunkBytes per follower, because the event loop has other work.
  void advance();
  // Returns true if the transfer has made progress.
  bool on_reply(MemberId from, Term term, const SnapshotReply& reply);

 private:
  struct Transfer {
    Term term;
    std::uint64_t number;
    StateWalk walk;
    bool to_witness;  // it gets the position and no data
    std::uint64_t total_bytes;
    OrderedTransfer messages;
    std::uint32_t sequence = 0;
    bool final_read = false;
    bool any_staged = false;
  };
  bool read_chunks(Transfer& transfer) const;
  void finish(MemberId to, bool sent);

  const Context& ctx_;
  const Membership& members_;
  const PastLog& past_;
  LogRetention& retention_;
  std::map<MemberId, Transfer> transfers_;
};

// The follower's side. It accepts chunks only in order, and acknowledges them when they are staged.
// The chunks that arrive during one disk write share the next.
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
  Index last() const { return last_.index; }
  std::uint64_t received_bytes() const { return received_bytes_; }
  std::uint64_t total_bytes() const { return total_bytes_; }  // the leader's estimate; 0: none

 private:
  void stage_waiting();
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
  std::deque<SnapshotChunk> waiting_;  // received, and not handed to the disk
  std::uint64_t generation_ = 0;       // counts the transfers
  std::move_only_function<void()> on_staged_;
  std::uint64_t received_bytes_ = 0, total_bytes_ = 0;
};

}  // namespace capstan::cp
