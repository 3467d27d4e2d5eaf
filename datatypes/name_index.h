// A hash index over a fixed table whose rows have a unique `name`. The rows must outlive it.
#pragma once

#include <bit>
#include <cstddef>
#include <span>
#include <string_view>
#include <vector>

namespace capstan {

template <class Row>
class NameIndex {
 public:
  explicit NameIndex(std::span<const Row> rows) : slots_(std::bit_ceil(4 * rows.size() + 1)) {
    for (const Row& row : rows) slots_[slot_of(row.name)] = &row;
  }

  // Returns null if no row has this name.
  const Row* find(std::string_view name) const { return slots_[slot_of(name)]; }

 private:
  // Linear probing. Most slots are empty, so the search ends.
  std::size_t slot_of(std::string_view name) const {
    std::size_t hash = 0;
    for (const char c : name) hash = hash * 31 + static_cast<unsigned char>(c);
    const std::size_t mask = slots_.size() - 1;
    std::size_t slot = hash & mask;
    while (slots_[slot] != nullptr && slots_[slot]->name != name) slot = (slot + 1) & mask;
    return slot;
  }

  std::vector<const Row*> slots_;
};

}  // namespace capstan
