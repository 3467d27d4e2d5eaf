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
#include <cstdint>
#include <map>
#include <string>
#include <utility>

#include "core/util/check.h"
#include "core/util/time.h"

namespace capstan::ap {

class ExpiryStandby {
 public:
  static constexpr Micros kShift = 5 * kSecond;
  static constexpr std::size_t kBacklogKeys = 32;
  using RowsByKey = std::map<std::string, std::uint64_t>;

  // `overdue` has the first overdue keys, at most kBacklogKeys. `rank` is the number of reachable
  // members before this one. `now` is monotonic.
  bool may_expire(RowsByKey overdue, std::size_t rank, Micros now) {
    CAPSTAN_ASSERT(rank > 0 && overdue.size() <= kBacklogKeys);
    if (overdue.size() < kBacklogKeys || now < shift_ends_) {
      front_.clear();
      return true;
    }
    // A client can replace a few of the keys, which does not count as progress.
    if (front_.empty() || rows_removed(overdue) >= kBacklogKeys / 2) {
      front_ = std::move(overdue);
      moved_at_ = now;
    }
    if (now - moved_at_ < static_cast<Micros>(rank) * kShift) return false;
    shift_ends_ = now + kShift;
    return true;
  }

 private:
  std::uint64_t rows_removed(const RowsByKey& overdue) const {
    std::uint64_t removed = 0;
    for (const auto& [key, rows] : front_) {
      const auto left = overdue.find(key);
      removed += left == overdue.end() ? rows : rows - std::min(rows, left->second);
    }
    return removed;
  }

  RowsByKey front_;  // of the backlog, when it last moved
  Micros moved_at_ = 0, shift_ends_ = 0;
};

}  // namespace capstan::ap
