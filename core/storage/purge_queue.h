// The key ranges whose tombstones should leave the sorted runs before a merge removes them.
//
// A scan adds each long sequence of tombstones that it has stepped over, so later scans need not.
// The ranges are hints: losing one, or purging one whose rows have changed, affects no result.
// All threads may use the queue.
#pragma once

#include <cstddef>
#include <mutex>
#include <set>
#include <string>
#include <utility>

#include "core/storage/base.h"

namespace capstan::lmdb {

struct PurgeRange {
  Space space;
  std::string first, last;  // stored keys, inclusive; an empty one is no limit

  friend auto operator<=>(const PurgeRange&, const PurgeRange&) = default;
};
using PurgeRanges = std::set<PurgeRange>;

class PurgeQueue {
 public:
  // Stepping over fewer tombstones costs less than the seeks of a scan.
  static constexpr std::size_t kTombstonesMin = 16;

  void add(PurgeRange range) {
    const std::scoped_lock lock(mutex_);
    if (ranges_.size() < kRangesMax) ranges_.insert(std::move(range));
  }
  PurgeRanges take() {
    const std::scoped_lock lock(mutex_);
    return std::exchange(ranges_, {});
  }

 private:
  static constexpr std::size_t kRangesMax = 4096;

  std::mutex mutex_;
  PurgeRanges ranges_;
};

}  // namespace capstan::lmdb
