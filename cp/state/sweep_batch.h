// The history rows that a range of compacted changes has made obsolete, in storage order.
//
// Random overwrites leave obsolete rows on every page of the history. A sweep that erased them in
// the order of the overwrites would write a page for each row. It therefore collects a large batch
// and erases that in ascending order, over many transactions.
//
// A batch is immutable and exists only in memory. The stored progress stays at its beginning until
// its last row is erased. A row precedes the change that replaced it, so ascending order never
// erases a change before the row that it links to. After a restart, collect() therefore finds all
// remaining rows again.
#pragma once

#include <cstddef>
#include <optional>
#include <vector>

#include "core/storage/base.h"
#include "cp/state/history.h"

namespace capstan::cp {

class SweepBatch {
 public:
  // The default limits, which take about 16 MiB of memory.
  static constexpr std::size_t kChanges = std::size_t{1} << 20;
  static constexpr std::size_t kBytes = std::size_t{256} << 20;

  struct Bounds {
    Place from;
    Revision swept;            // the rows that were replaced up to here are already erased
    Revision target;           // the last revision to read; its deletes stay, for watches
    std::size_t changes;       // to read; a delete counts for the three places that it takes
    std::size_t bytes;         // to read, rounded up to a whole change
    bool is_of_redis = false;  // it erases only what the changes free (cp/state/redis_history.h)
  };

  static Result<SweepBatch> collect(const BaseView& base, Bounds bounds);

  std::size_t size() const { return rows_.size(); }
  // Where the next batch begins, or nullopt if this one has reached the target.
  std::optional<Place> next() const { return next_; }
  // Returns the changes that erase the rows [from, to) and their tombstones in Space::kGone,
  // unsorted. `base` must have lost exactly the rows before `from`.
  Result<std::vector<Change>> erase(const BaseView& base, std::size_t from, std::size_t to) const;

 private:
  std::vector<Place> rows_;     // strictly ascending
  std::vector<Place> deletes_;  // the rows that record a delete; ascending
  std::optional<Place> next_;
};

}  // namespace capstan::cp
