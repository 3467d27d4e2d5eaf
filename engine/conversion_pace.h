// Limits what the conversion of a store adds to one checkpoint.
//
// The backend reuses the space of the old rows only two checkpoints later. A conversion that filled
// whole memtables could therefore fill a small disk, and its checkpoint would never fit.
//
// Invariant: the steps between two checkpoints add 1/32 of the store or 1 MiB, and one step more.
#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>

#include "core/storage/table.h"

namespace capstan {

class ConversionPace {
 public:
  ConversionPace(const Table& table, const Base& base) : table_(table), base_(base) {}

  // Returns false instead of calling `step` if the caller must ask for a checkpoint first.
  bool run(const auto& step) {
    constexpr std::uint64_t kShares = 32, kShareBytesMin = 1 << 20;
    const std::size_t before = table_.bytes();
    if (before < table_bytes_) added_bytes_ = 0;  // a checkpoint has begun
    const bool has_room =
        added_bytes_ < kShareBytesMin || added_bytes_ < base_.bytes_live() / kShares;
    if (has_room) step();
    table_bytes_ = table_.bytes();
    added_bytes_ += table_bytes_ - std::min(before, table_bytes_);
    return has_room;
  }

 private:
  const Table& table_;
  const Base& base_;
  std::size_t table_bytes_ = 0;  // after the last call
  std::size_t added_bytes_ = 0;  // to the active memtable
};

}  // namespace capstan
