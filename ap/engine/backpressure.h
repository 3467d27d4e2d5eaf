// Tracks the work that waits for a replica's disk, and decides how much more the replica accepts.
//
// A batch counts from its append until the engine has processed its completion. A slow checkpoint
// delays that too. Time is counted in ticks, so a paused process does not look like a hung disk.
#pragma once

#include <cstddef>
#include <deque>

#include "core/api/request.h"
#include "core/util/time.h"

namespace capstan::ap {

class Backpressure {
 public:
  static constexpr Micros kStallTimeout = 5 * kSecond;
  static constexpr std::size_t kCongestedBytes = std::size_t{32} << 20;
  static constexpr std::size_t kOverloadedBytes = std::size_t{256} << 20;

  void appended(std::size_t bytes);
  // Adds memory that is held until the newest batch completes. Requires a pending batch.
  void attached(std::size_t bytes);
  // Batches complete in order.
  void completed();
  void tick();

  std::size_t bytes() const { return bytes_; }
  // No pending batch has completed for kStallTimeout.
  bool stalled() const { return waited_ >= kStallTimeout; }
  // The replica must ignore replication, and must not acknowledge writes ahead of the disk.
  bool congested() const { return bytes_ > kCongestedBytes || stalled(); }
  // The replica must refuse client writes too.
  bool overloaded() const { return bytes_ > kOverloadedBytes || stalled(); }

 private:
  std::deque<std::size_t> batches_;
  std::size_t bytes_ = 0;
  Micros waited_ = 0;
};

// Whether a store that is out of space refuses the request. As with etcd's NOSPACE alarm, deletes,
// lease renewals and permission changes remain possible.
bool needs_space(const RequestBody& body);

}  // namespace capstan::ap
