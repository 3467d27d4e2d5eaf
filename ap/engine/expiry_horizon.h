// Decides up to which deadline a replica sweeps expired keys in the background.
//
// While all members report, the horizon is the time of the oldest report. When that time stands
// still, a member is down, cut off or hung. The horizon then follows the local clock, so that
// expired values are still freed.
//
// The horizon affects only the cost of expiry. A replica that is catching up waits, because its
// peers would have to send every renewed key again.
#pragma once

#include <algorithm>
#include <optional>

#include "core/util/time.h"

namespace capstan::ap {

class ExpiryHorizon {
 public:
  // Longer than the interval between the heartbeats of an idle member.
  static constexpr Micros kStallTimeout = 2 * kSecond;
  // The renewals of reachable members arrive within this time.
  static constexpr Micros kMargin = 250 * kMillisecond;

  struct Facts {
    Micros monotonic = 0;
    Micros wall = 0;            // the earliest that the true time can be
    Micros complete_until = 0;  // see Replica
    bool all_reachable = true;
    bool may_be_tentative = true;
  };

  // Returns a wall time. The peers of a starting replica get kStallTimeout to connect.
  Micros advance(const Facts& now) {
    if (!started_at_) started_at_ = moved_at_ = now.monotonic;
    if (now.complete_until != complete_until_) moved_at_ = now.monotonic;
    complete_until_ = now.complete_until;
    const Micros since = now.all_reachable ? moved_at_ : *started_at_;
    const bool is_stalled = now.may_be_tentative && now.monotonic - since >= kStallTimeout;
    return is_stalled ? std::max(complete_until_, now.wall - kMargin) : complete_until_;
  }

 private:
  std::optional<Micros> started_at_;
  Micros moved_at_ = 0;
  Micros complete_until_ = 0;
};

}  // namespace capstan::ap
