// Decides when the leader tells idle followers of a new commit index.
//
// A client that writes sequentially sends its next write within the delay, and that append carries
// the commit index. This saves two messages per follower and write. A follower whose own clients
// wait for the commit is always told at once (Raft::member_awaits_commit).
#pragma once

#include "cp/engine/context.h"

namespace capstan::cp {

class CommitNotices {
 public:
  explicit CommitNotices(const Context& ctx) : ctx_(ctx) {}

  // Call these two around Raft::take_ready().
  void before_ready() {
    const Index last = ctx_.raft.log().last_index();
    if (last != last_index_) due_ = ctx_.now.monotonic + ctx_.config.commit_notice_delay;
    last_index_ = last;
    ctx_.raft.hold_commit_notices(ctx_.now.monotonic < due_);
  }
  void after_ready() const {
    if (ctx_.raft.has_held_commit_notice() && ctx_.config.wants_turn) {
      ctx_.config.wants_turn(due_ - ctx_.now.monotonic);
    }
  }

 private:
  const Context& ctx_;
  Index last_index_;
  Micros due_ = 0;
};

}  // namespace capstan::cp
