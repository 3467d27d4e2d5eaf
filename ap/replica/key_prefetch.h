// Prefetches the cells and expiry rows of the keys that a loop is about to visit, so that their
// cache misses overlap. It changes no result.
#pragma once

#include <algorithm>
#include <array>
#include <cstddef>
#include <ranges>
#include <span>
#include <string>

#include "core/storage/table.h"
#include "datatypes/expiry.h"

namespace capstan::ap {

// The keys must stay unchanged during the loop.
template <std::ranges::forward_range Keys>
class KeyPrefetch {
 public:
  KeyPrefetch(const Table& table, const Keys& keys)
      : table_(table), next_(keys.begin()), end_(keys.end()) {}

  // Call this once before each key.
  void advance() {
    if (visited_++ % expiry_rows_.size() != 0) return;
    std::array<ByteView, Memtable::kExpectedMax> rows;
    std::size_t size = 0;
    for (std::string& expiry_row : expiry_rows_) {
      if (next_ == end_) break;
      const std::string& key = *next_++;
      rows[size++] = key;
      rows[size++] = expiry_row.assign(expiry_set()).append(key);
    }
    table_.expect(Space::kCell, std::span(rows).first(size));
  }

 private:
  const Table& table_;
  std::ranges::iterator_t<const Keys> next_, end_;
  std::size_t visited_ = 0;
  std::array<std::string, Memtable::kExpectedMax / 2> expiry_rows_;
};

}  // namespace capstan::ap
