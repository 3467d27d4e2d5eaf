// Runs the reads that are ready against the applied state, within the work budget of a turn.
//
// Access and keyspace rules are checked when a read runs, because they may have changed since it
// arrived. A read whose connection has no room for the reply waits in held_reads.h. Connections
// take turns there, so one expensive pipeline does not delay the others.
#pragma once

#include <optional>

#include "cp/engine/access_control.h"
#include "cp/engine/context.h"
#include "cp/engine/held_reads.h"
#include "cp/engine/lease_clock.h"
#include "cp/engine/membership.h"
#include "cp/engine/ordered_reads.h"
#include "cp/engine/quorum_monitor.h"
#include "cp/engine/range_scheduler.h"
#include "cp/engine/read_queue.h"
#include "cp/engine/work_budget.h"

namespace capstan::cp {

class ReadExecutor {
 public:
  ReadExecutor(const Context& ctx, const Membership& members, const QuorumMonitor& quorum,
               AccessControl& access, LeaseClock& leases, RangeScheduler& ranges,
               WorkBudget& budget)
      : ctx_(ctx),
        members_(members),
        quorum_(quorum),
        access_(access),
        leases_(leases),
        ranges_(ranges),
        budget_(budget) {}

  // Requests another turn if the budget runs out.
  // A long read may stay suspended in the context's task.
  void run(ReadQueue& queue);
  void run(OrderedReads& reads);
  // Runs the reads that precede `write`. Returns false if the task is suspended, also because the
  // budget of the turn has run out. The caller must then repeat the call.
  bool run_before(const WriteId& write, OrderedReads& reads, const WorkBudget::Mark& turn_start);
  // A suspended job has ended. This answers its read, if it was one.
  void on_read_finished();

 private:
  struct LongRead {
    Read read;
    Reply out;
    std::optional<Refusal> refusal;
  };

  void answer(Read& read);
  void send(Read& read, std::optional<Refusal>&& refusal, Reply&& out);
  std::optional<Refusal> admit(const Read& read, Reply& out);
  std::optional<Refusal> query(const Read& read, Reply& out);

  const Context& ctx_;
  const Membership& members_;
  const QuorumMonitor& quorum_;
  AccessControl& access_;
  LeaseClock& leases_;
  RangeScheduler& ranges_;
  WorkBudget& budget_;
  HeldReads<Read> held_;
  std::optional<LongRead> long_read_;
};

}  // namespace capstan::cp
