// Tracks the work that waits for a replica's disk, and decides how much more the replica accepts.
//
// A batch counts from its append until the engine has processed its completion. It first waits
// for the WAL, and then for room in the memtable (engine/checkpoint_schedule.h). Only the first
// wait can mean that the disk hangs. Time is counted in ticks, so a paused process does not look
// hung.
#pragma once

#include <cstddef>
#include <deque>

#include "core/api/request.h"
#include "core/util/time.h"

namespace capstan::ap {

class Backpressure {
 public:
  static constexpr Micros kStallTimeout = 5 * kSecond;
  static constexpr Micros kReplyDelayMax = kSecond;
  static constexpr std::size_t kCongestedBytes = std::size_t{32} << 20;
  static constexpr std::size_t kOverloadedBytes = std::size_t{256} << 20;

  void appended(std::size_t bytes);
  // Adds memory that is held until the newest batch completes. Requires a pending batch.
  void attached(std::size_t bytes);
  // Batches become durable in order, and then complete in order.
  void became_durable();
  void completed();
  void tick();

  std::size_t bytes() const { return bytes_; }
  // The pending batches at the front that are durable.
  std::size_t durable() const { return durable_; }
  // The WAL has work, and has finished none for kStallTimeout.
  bool stalled() const { return wal_waited_ >= kStallTimeout; }
  // The WAL is stalled, or the memtable has had no room for as long.
  bool blocked() const { return waited_ >= kStallTimeout || stalled(); }
  // The replies of the durable batches must leave in this tick, although the memtable has no room.
  bool replies_due() const { return waited_ > 0 && waited_ % kReplyDelayMax == 0; }
  // The replica must ignore replication, and must not acknowledge writes ahead of the disk.
  bool congested() const { return bytes_ > kCongestedBytes || blocked(); }
  // The replica must refuse client writes too.
  bool overloaded() const {
    return bytes_ > (blocked() ? kCongestedBytes : kOverloadedBytes) || stalled();
  }

 private:
  std::deque<std::size_t> batches_;
  std::size_t bytes_ = 0;
  std::size_t durable_ = 0;
  Micros waited_ = 0;      // since a batch has completed
  Micros wal_waited_ = 0;  // since a batch has become durable
};

// Whether a store that is out of space refuses the request. As with etcd's NOSPACE alarm, deletes,
// lease renewals and permission changes remain possible.
bool needs_space(const RequestBody& body);

}  // namespace capstan::ap
