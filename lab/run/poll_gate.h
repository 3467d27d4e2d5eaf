// Paces an observer in a closed loop, so that a slow cluster receives fewer polls.
//
// Invariants: at most one poll is outstanding, and missed polls are not made up for.
#pragma once

#include "core/util/check.h"
#include "core/util/time.h"

namespace capstan::lab {

class PollGate {
 public:
  // If this returns true, the caller sends a poll and calls end() after its reply or its timeout.
  // The next poll begins at least `interval` after this one.
  bool begin(Micros now, Micros interval) {
    if (is_outstanding_ || now < due_) return false;
    due_ = now + interval;
    is_outstanding_ = true;
    return true;
  }
  void end() {
    CAPSTAN_ASSERT(is_outstanding_);
    is_outstanding_ = false;
  }
  void skip_wait() { due_ = 0; }

 private:
  Micros due_ = 0;
  bool is_outstanding_ = false;
};

}  // namespace capstan::lab
