// Bloom filters for the sorted runs of the LMDB backend. They exist only in memory.
#pragma once

#include <array>
#include <atomic>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <utility>
#include <vector>

#include "core/util/hash.h"
#include "core/util/types.h"

namespace capstan::lmdb {

// A blocked Bloom filter (Putze, Sanders and Singler, 2007): a key sets one bit in each word of one
// cache line. One thread may add keys while others query.
class RunFilter {
 public:
  // A false positive costs a page read in a run of any size. The small runs of the first levels
  // therefore get more bits. 12 bits give under 1%.
  static std::uint64_t bytes_for(std::uint64_t keys, std::uint64_t level) {
    return keys * (level < 2 ? 18 : 12) / 8;
  }

  RunFilter(std::uint64_t keys, std::uint64_t level)
      : lines_(bytes_for(keys, level) / sizeof(Line) + 1) {}

  static std::uint64_t hash(ByteView key) { return xxh3(key); }

  void add(std::uint64_t hash) {
    std::uint64_t bits = spread(hash);
    for (std::atomic<std::uint64_t>& word : lines_[line_of(hash)].words) {
      word.store(word.load(std::memory_order_relaxed) | take_bit(bits), std::memory_order_relaxed);
    }
  }
  bool may_hold(std::uint64_t hash) const {
    std::uint64_t bits = spread(hash), missing = 0;
    for (const std::atomic<std::uint64_t>& word : lines_[line_of(hash)].words) {
      missing |= take_bit(bits) & ~word.load(std::memory_order_relaxed);
    }
    return missing == 0;
  }
  void prefetch(std::uint64_t hash) const { __builtin_prefetch(&lines_[line_of(hash)]); }

 private:
  struct alignas(64) Line {
    std::array<std::atomic<std::uint64_t>, 8> words{};
  };

  std::size_t line_of(std::uint64_t hash) const { return (hash >> 32) * lines_.size() >> 32; }
  static std::uint64_t spread(std::uint64_t hash) { return hash * 0x9e3779b97f4a7c15; }
  static std::uint64_t take_bit(std::uint64_t& bits) {
    return std::uint64_t{1} << (std::exchange(bits, bits << 6) >> 58);
  }

  std::vector<Line> lines_;
};

// The filters of a backend, by run ID. All threads may use it. A writer publishes a filter after it
// has added keys, and before it commits them.
class RunFilters {
 public:
  void publish(std::uint64_t run, std::shared_ptr<RunFilter> filter) {
    const std::scoped_lock lock(mutex_);
    filters_[run].swap(filter);
  }
  // Null if the filter has not been built since the backend was opened.
  std::shared_ptr<RunFilter> find(std::uint64_t run) const {
    const std::scoped_lock lock(mutex_);
    const auto at = filters_.find(run);
    return at == filters_.end() ? nullptr : at->second;
  }
  void keep_if(const std::function<bool(std::uint64_t run)>& exists) {
    const std::scoped_lock lock(mutex_);
    std::erase_if(filters_, [&](const auto& entry) { return !exists(entry.first); });
  }

 private:
  mutable std::mutex mutex_;
  std::map<std::uint64_t, std::shared_ptr<RunFilter>> filters_;
};

}  // namespace capstan::lmdb
