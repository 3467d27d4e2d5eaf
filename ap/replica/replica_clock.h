// The time of a replica: the wall clock, unless the peers' clocks show that it is wrong.
//
//   local clock agrees with a majority   the wall clock
//   local clock is outvoted              the median clock
//   no majority now, but one earlier     that time, advanced by the monotonic clock
//   no majority since the start          the earlier of the disagreeing clocks; new TTLs count from
//                                        the later one
//   no measurement since the start       the wall clock, unverified (provisional_writes.h)
#pragma once

#include <cstdint>
#include <optional>

#include "core/util/time.h"

namespace capstan {
class ClockOffsets;
}

namespace capstan::ap {

struct ClockReading {
  Micros now = 0;       // for timestamps and reads
  Micros earliest = 0;  // only deadlines up to this time have certainly passed
  Micros latest = 0;    // new TTLs count from this time
  Micros monotonic = 0;
  // The wall clock at the start of the process, and that time advanced by the monotonic clock.
  Micros started = 0, steady = 0;
};

class ReplicaClock {
 public:
  enum class Evidence : std::uint8_t { kNone, kDisputed, kMajority };

  // `stored`: the newest trusted time on disk. Without `offsets`, the wall clock is trusted.
  ReplicaClock(const ClockOffsets* offsets, Micros stored)
      : offsets_(offsets), stored_(stored), trusted_(offsets == nullptr) {}

  ClockReading read(Now now);
  // The best evidence since the start, as of the last read().
  Evidence evidence() const { return evidence_; }
  // Follows the wall clock until the next measurement, because no peer can verify it.
  void trust_wall_clock();

 private:
  void assess(Now now);

  const ClockOffsets* offsets_;
  Micros stored_;
  bool trusted_;
  Evidence evidence_ = Evidence::kNone;
  std::optional<Now> start_;
  // Bounds on the true time minus the monotonic clock.
  Micros low_origin_ = 0, high_origin_ = 0;
  // The inputs of the last assessment.
  std::uint64_t samples_ = 0;
  Micros wall_origin_ = 0;
};

}  // namespace capstan::ap
