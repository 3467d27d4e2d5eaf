#include "core/storage/recent_reads.h"

#include <algorithm>
#include <array>

#include "core/util/check.h"

namespace capstan {

struct RecentReads::Set {
  static constexpr std::size_t kCount = 32, kWays = 4, kRowBytesMax = 512;

  struct Entry {
    Space space = Space::kCount;
    bool exists = false;
    std::uint16_t key_size = 0, value_size = 0;
    std::array<char, kRowBytesMax> bytes;  // the key, then the value
  };

  // Returns kWays if the row has no entry.
  std::size_t way_of(const RowId& row) const {
    for (std::size_t way = 0; way < kWays; ++way) {
      const Entry& entry = entries[way];
      if (hashes[way] == row.hash && entry.space == row.space &&
          ByteView(entry.bytes.data(), entry.key_size) == row.key) {
        return way;
      }
    }
    return kWays;
  }

  std::array<std::uint64_t, kWays> hashes{}, used{};
  std::array<Entry, kWays> entries;
};

RecentReads::RecentReads() : sets_(std::make_unique_for_overwrite<Set[]>(Set::kCount)) {}
RecentReads::RecentReads(RecentReads&&) noexcept = default;
RecentReads::~RecentReads() = default;

bool RecentReads::find(const RowId& row, Value& value) {
  Set& set = sets_[row.hash % Set::kCount];
  const std::size_t way = set.way_of(row);
  if (way == Set::kWays) return false;
  set.used[way] = ++clock_;
  const Set::Entry& entry = set.entries[way];
  value.reset();
  if (entry.exists) value.emplace(entry.bytes.data() + entry.key_size, entry.value_size);
  return true;
}

void RecentReads::add(const RowId& row, const Value& value) {
  const ByteView bytes = value ? ByteView(*value) : ByteView();
  if (row.key.size() + bytes.size() > Set::kRowBytesMax) return;
  Set& set = sets_[row.hash % Set::kCount];
  CAPSTAN_ASSERT(set.way_of(row) == Set::kWays);
  const auto way = static_cast<std::size_t>(std::ranges::min_element(set.used) - set.used.begin());
  set.hashes[way] = row.hash;
  set.used[way] = ++clock_;
  Set::Entry& entry = set.entries[way];
  entry.space = row.space;
  entry.exists = value.has_value();
  entry.key_size = static_cast<std::uint16_t>(row.key.size());
  entry.value_size = static_cast<std::uint16_t>(bytes.size());
  row.key.copy(entry.bytes.data(), row.key.size());
  bytes.copy(entry.bytes.data() + row.key.size(), bytes.size());
}

void RecentReads::clear() {
  for (std::size_t i = 0; i < Set::kCount; ++i) {
    for (Set::Entry& entry : sets_[i].entries) entry.space = Space::kCount;
  }
}

}  // namespace capstan
