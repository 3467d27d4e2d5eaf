// Decides when a replica expires the keys that the first reachable member has left overdue.
//
// That member may be unable to expire keys, or may only be behind. Help in the second case would
// make every replica write, merge and garbage-collect the same deletes, and the cluster would fall
// further behind. A standby therefore expires a few overdue keys at once, but a backlog only after
// it has stood still. It then works for one shift, and looks again.
//
// Invariant: a standby waits longer than the pause between the shifts of an earlier standby.
// The decision affects only the cost of expiry, because readers do not see an overdue key.
#pragma once

#include <algorithm>
#include <cstddef>
#include <string>
#include <utility>
#include <vector>

#include "core/util/check.h"
#include "core/util/time.h"

namespace capstan::ap {

class ExpiryStandby {
 public:
  static constexpr Micros kShift = 5 * kSecond;
  static constexpr std::size_t kBacklogKeys = 32;

  // `overdue` has the first overdue keys, at most kBacklogKeys. `rank` is the number of reachable
  // members before this one. `now` is monotonic.
  bool may_expire(std::vector<std::string> overdue, std::size_t rank, Micros now) {
    CAPSTAN_ASSERT(rank > 0 && overdue.size() <= kBacklogKeys);
    if (overdue.size() < kBacklogKeys || now < shift_ends_) {
      front_.clear();
      return true;
    }
    // A client can replace some of the keys, and a large key stays at the front for a while.
    const auto is_left = [&](const std::string& key) {
      return std::ranges::count(front_, key) > 0;
    };
    if (2 * std::ranges::count_if(overdue, is_left) < std::ssize(overdue)) moved_at_ = now;
    front_ = std::move(overdue);
    if (now - moved_at_ < static_cast<Micros>(rank) * kShift) return false;
    shift_ends_ = now + kShift;
    return true;
  }

 private:
  std::vector<std::string> front_;  // of the backlog, at the last call
  Micros moved_at_ = 0, shift_ends_ = 0;
};

}  // namespace capstan::ap
