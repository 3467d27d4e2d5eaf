// Gives the replica its time, and keeps writes with unverified timestamps from replicating.
//
// The replica's writes are provisional (ap/replica/provisional_writes.h) from the start until the
// first contact with a peer has verified the clock. No heartbeat or replicated write is admitted
// while they are. The provisional period never reopens.
#pragma once

#include <cstddef>
#include <functional>
#include <optional>
#include <utility>

#include "ap/replica/replica.h"
#include "ap/replica/replica_clock.h"

namespace capstan::ap {

// Whether receiving the message can change cells.
bool carries_writes(const Body& body);

class ClockGuard {
 public:
  struct Context {
    std::size_t members = 0;  // this node included
    bool joined = true;       // this node is a full member
    bool stopped = false;     // the replica has made its last record
  };

  // `verified` runs before the provisional writes are corrected.
  ClockGuard(const EngineConfig& config, Replica& replica, std::function<void()> verified)
      : config_(config), replica_(replica), verified_(std::move(verified)) {}

  // Call this once, after the replica has recovered.
  void start();
  void begin_turn(Now system, const Context& context);
  // Advances now(), but not the replica's time, which must stand still during a job.
  void begin_busy_turn(Now system);
  // The system time of this turn.
  const Now& system() const { return system_; }
  // False if the message must be dropped. A heartbeat can end the provisional period.
  bool admits(const Body& body, const Context& context);
  // The time of this turn, with the corrected wall clock.
  const Now& now() const { return now_; }

 private:
  const EngineConfig& config_;
  Replica& replica_;
  std::function<void()> verified_;
  ReplicaClock clock_{nullptr, 0};
  Now system_, now_;
  std::optional<Micros> first_heartbeat_;  // monotonic
};

}  // namespace capstan::ap
