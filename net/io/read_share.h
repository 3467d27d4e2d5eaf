// Limits how much of its backlog a member's connection reads in one iteration of the event loop.
//
// The share is used up when the connection has read for kTime, and has also read as many bytes as
// all clients did in the previous iteration. The first rule bounds the delay of other work. The
// second keeps many busy clients from starving replication. Each iteration starts a new share.
#pragma once

#include <cstddef>

#include "core/util/check.h"
#include "core/util/time.h"

namespace capstan::net {

class ReadShare {
 public:
  static constexpr Micros kTime = 10 * kMillisecond;

  // Records a read at `now`, in the iteration that began at `iteration`.
  void add(std::size_t bytes, Micros iteration, Micros now) {
    CAPSTAN_ASSERT(iteration <= now);
    if (first_read_ < iteration) {
      first_read_ = now;
      bytes_ = 0;
    }
    last_read_ = now;
    bytes_ += bytes;
  }

  bool is_used_up(std::size_t client_bytes) const {
    return last_read_ - first_read_ >= kTime && bytes_ >= client_bytes;
  }

 private:
  Micros first_read_ = 0, last_read_ = 0;
  std::size_t bytes_ = 0;
};

}  // namespace capstan::net
