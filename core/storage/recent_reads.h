// The last few results of point reads from the backend, including the rows that were absent.
//
// One command reads the same rows several times, and most commands read the same few metadata rows.
// The owner must call clear() before a change of the backend becomes visible.
//
// Invariant: no two entries have the same row. A new entry replaces the least recently used one.
#pragma once

#include <algorithm>
#include <array>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>

#include "core/storage/base.h"
#include "core/util/check.h"

namespace capstan {

class RecentReads {
 public:
  using Value = std::optional<std::string>;

  // Returns null if the row is unknown. The pointer is valid until the next change.
  const Value* find(Space space, ByteView key) {
    for (Entry& entry : entries_) {
      if (entry.space != space || entry.key != key) continue;
      entry.used = ++clock_;
      return &entry.value;
    }
    return nullptr;
  }
  // Ignores a large row.
  void add(Space space, ByteView key, const Value& value) {
    CAPSTAN_ASSERT(find(space, key) == nullptr);
    if (key.size() + (value ? value->size() : 0) > kRowBytesMax) return;
    Entry& oldest = *std::ranges::min_element(entries_, {}, &Entry::used);
    oldest.used = ++clock_;
    oldest.space = space;
    oldest.key = key;
    oldest.value = value;
  }
  void clear() { entries_ = {}; }

 private:
  static constexpr std::size_t kRowBytesMax = 256;

  struct Entry {
    std::uint64_t used = 0;
    Space space = Space::kCount;
    std::string key;
    Value value;
  };

  std::array<Entry, 4> entries_;
  std::uint64_t clock_ = 0;
};

}  // namespace capstan
