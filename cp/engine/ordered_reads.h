// Holds the reads that are pipelined between writes, so that neither kind waits for a round trip.
//
//   SET a 1, GET a, SET a 2      both writes share a log entry, and the read runs between them
//
// A read runs directly before the first later write of this member is applied. That write entered
// the log after the read arrived, so every write that was acknowledged by then precedes it. The
// read is therefore linearizable without a read round. Otherwise it waits for a barrier, which is
// an ordinary linearizable read.
//
// Invariants:
// - Reads run in the order of their arrival, and each is answered once.
// - A read runs after the earlier writes of this member were answered, and before any later one is
//   applied. It is refused if that is impossible.
#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>
#include <optional>

#include "cp/engine/context.h"
#include "cp/engine/lease_clock.h"
#include "cp/engine/proposals.h"
#include "cp/engine/read_queue.h"

namespace capstan::cp {

class OrderedReads {
 public:
  OrderedReads(const Context& ctx, const Proposals& proposals, LeaseClock& leases)
      : ctx_(ctx), proposals_(proposals), leases_(leases) {}

  void add(Request&& request, Answer&& answer, bool serializable);
  std::size_t size() const { return reads_.size(); }

  // The answer of a barrier that the caller must submit now, or null.
  Answer begin_barrier();
  // The next read that must run before `write` is applied.
  std::optional<Read> take_before(const WriteId& write);
  // The next read that can run without a later write.
  std::optional<Read> take_confirmed();
  void fail_all(const Refusal& why);

 private:
  struct Entry {
    Read read;
    std::uint64_t number;
    std::uint64_t last_write;  // the sequence of this member's latest write at the arrival
  };

  bool awaits_write(const Entry& entry) const;
  void end_barrier(std::uint64_t covered, const Reply& reply);
  Read take_first();

  const Context& ctx_;
  const Proposals& proposals_;
  LeaseClock& leases_;
  std::deque<Entry> reads_;
  // The numbers of the last read that has arrived, has a barrier, and has passed one.
  std::uint64_t arrived_ = 0, requested_ = 0, confirmed_ = 0;
};

}  // namespace capstan::cp
