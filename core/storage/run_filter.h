// Bloom filters for the sorted runs and small trees of the LMDB backend. They exist only in memory.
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

#include "core/storage/base.h"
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
      : lines_(bytes_for(keys, level) / sizeof(Line) + 1), room_(keys / 2) {}

  static std::uint64_t hash(ByteView key) { return xxh3(key); }

  void add(std::uint64_t hash) {
    const std::uint64_t bits = spread(hash);
    for (std::size_t i = 0; std::atomic<std::uint64_t> & word : lines_[line_of(hash)].words) {
      const std::uint64_t bit = std::uint64_t{1} << position(bits, i++);
      word.store(word.load(std::memory_order_relaxed) | bit, std::memory_order_relaxed);
    }
  }
  // For keys beyond those that the filter was sized for. Returns false if it is too full to be
  // useful.
  bool try_add(std::uint64_t hash) {
    if (may_hold(hash)) return true;
    if (room_ == 0) return false;
    --room_;
    add(hash);
    return true;
  }
  bool may_hold(std::uint64_t hash) const {
    const auto& words = lines_[line_of(hash)].words;
    const std::uint64_t bits = spread(hash);
    const auto bit = [&](std::size_t i) {
      return words[i].load(std::memory_order_relaxed) >> position(bits, i);
    };
    // Half of the words reject almost every key, so the branch is predictable.
    return (bit(0) & bit(1) & bit(2) & bit(3) & 1) != 0 &&
           (bit(4) & bit(5) & bit(6) & bit(7) & 1) != 0;
  }
  void prefetch(std::uint64_t hash) const { __builtin_prefetch(&lines_[line_of(hash)]); }

 private:
  struct alignas(64) Line {
    std::array<std::atomic<std::uint64_t>, 8> words{};
  };

  std::size_t line_of(std::uint64_t hash) const { return (hash >> 32) * lines_.size() >> 32; }
  static std::uint64_t spread(std::uint64_t hash) { return hash * 0x9e3779b97f4a7c15; }
  static std::uint64_t position(std::uint64_t bits, std::size_t word) {
    return bits << (6 * word) >> 58;
  }

  std::vector<Line> lines_;
  std::uint64_t room_;
};

// The filters of a backend, by run ID. All threads may use it. A writer publishes a filter after it
// has added keys, and before it commits them.
//
// A small tree can have a filter too. A transaction that puts keys into the tree, or replaces it,
// must add them to the filter or publish null.
class RunFilters {
 public:
  static std::uint64_t id_of_tree(Space space) { return UINT64_MAX - std::to_underlying(space); }
  static bool is_of_tree(std::uint64_t id) { return id > id_of_tree(Space::kCount); }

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
