// Streams long ranges in slices, each range at one revision.
//
// One slice is read per turn, for the stream that has waited longest. A busy member has fewer
// turns, so each turn earns the streams a bounded credit for further slices in the next. The credit
// grows with the other work on this table, or with the duration of a turn that other keyspaces have
// used. A slice pays for its rows and for each wait for the disk. A turn therefore stays short for
// any number and length of ranges, and no range starves.
//
// No slice is read while a long command is suspended. The streams keep their order and their credit
// until it has ended.
//
// A stream protects its revision from the compaction sweep until its client has been idle for a
// minute. A stream may outlive the scheduler.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <vector>

#include "cp/engine/context.h"

namespace capstan::cp {

class RangeScheduler {
 public:
  explicit RangeScheduler(const Context& ctx) : ctx_(ctx) {}

  // Sets out.body if the result fits into one slice, or if `more_ready` is empty. Otherwise sets
  // out.range. `body` holds a RangeRequest.
  std::optional<Refusal> read(const RequestBody& body, const std::function<void()>& more_ready,
                              Reply& out);
  // Wakes the streams that may read in this turn.
  void begin_turn();
  // True if a sweep up to `target` must wait for a stream. Ends idle streams that would block it.
  bool blocks_sweep(Revision target);

 private:
  class Stream;
  bool grant_slice(Stream& stream);
  void charge_page_faults(std::uint64_t faults);
  std::vector<KeyValue> read_slice(const RangeRequest& request, Mvcc::RangeWalk& walk,
                                   std::vector<std::size_t>* value_sizes);

  const Context& ctx_;
  std::vector<Stream*> streams_;  // owned by their clients
  std::vector<Stream*> waiting_;  // longest wait first
  Stream* woken_ = nullptr;       // it has not asked for its slice yet
  bool slice_granted_ = false;    // in this turn
  std::uint64_t slices_ = 0;
  // In the units of Table::work().
  std::uint64_t own_work_ = 0, other_work_ = 0, credit_ = 0;
  Micros turn_began_ = 0;
  bool has_faulted_ = false;  // a slice of this turn has waited for the disk
  std::shared_ptr<char> lifetime_ = std::make_shared<char>();
};

}  // namespace capstan::cp
