// Requests automatic compactions, sweeps compacted history from the base, and answers the clients
// that wait for a physical compaction.
//
// The history of Redis writes (cp/state/redis_history.h) has a sweep with the same rules.
//
// The disk sweeps one slice at a time. A sweep covers only compactions that are checkpointed, so a
// restart knows of them. It waits for long ranges, and briefly for watches, that need the history.
#pragma once

#include <map>
#include <optional>
#include <utility>

#include "cp/engine/auto_compaction.h"
#include "cp/engine/context.h"
#include "cp/engine/log_writer.h"
#include "cp/engine/range_scheduler.h"
#include "engine/watches.h"

namespace capstan::cp {

class Compactor {
 public:
  struct Waiter {
    Answer answer;
    Reply reply;
    Micros since = 0;
    Micros deadline = 0;  // 0: none
  };

  Compactor(const Context& ctx, LogWriter& log, RangeScheduler& ranges, const Watches& watches)
      : ctx_(ctx),
        log_(log),
        ranges_(ranges),
        watches_(watches),
        auto_(ctx.config.auto_compaction) {}

  // Call once per tick. Returns the compaction to submit, and returns it again later if it fails.
  std::optional<CompactRequest> auto_compaction();
  void sweep();
  // Holds the reply to an applied compaction until the history up to `revision` is swept.
  void hold(Revision revision, Waiter waiter) { waiters_.emplace(revision, std::move(waiter)); }
  // Answers the waiters whose sweep is done or whose deadline has passed, or else `all` of them.
  void answer_waiters(bool all = false);

 private:
  const Mvcc::Sweep& progress() const { return ctx_.machine.mvcc().sweep_state(); }
  const Mvcc::Sweep& redis_progress() const { return ctx_.machine.mvcc().redis_sweep_state(); }
  // Null if no sweep is under way.
  const Mvcc::Sweep* running_sweep() const;
  // The revision that a sweep should reach.
  Revision goal_of(const Mvcc::Sweep& sweep) const;
  void begin_sweep();

  const Context& ctx_;
  LogWriter& log_;
  RangeScheduler& ranges_;
  const Watches& watches_;
  AutoCompaction auto_;
  Micros wanted_since_ = -1;  // -1: no sweep is waiting to begin
  bool slice_running_ = false;
  Micros rests_until_ = 0;
  std::multimap<Revision, Waiter> waiters_;
};

}  // namespace capstan::cp
