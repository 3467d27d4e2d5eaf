#include "datatypes/databases.h"

#include <algorithm>
#include <array>

#include "core/util/check.h"
#include "core/util/coding.h"
#include "datatypes/element.h"
#include "datatypes/expiry.h"

namespace capstan {
namespace {

constexpr ByteView kDatabaseTally = "D";

// The counts wrap around. One is negative between the removal of a retired collection's last
// element and that of its expiry row.
std::vector<DatabaseSize> stored_database_sizes(const Table& table) {
  std::vector<DatabaseSize> sizes;
  table.show(Space::kTally, kDatabaseTally, [&](ByteView row) {
    sizes.reserve(kDatabases);
    for (Reader in(row); in.ok() && in.left() > 0;) sizes.push_back({in.varint(), in.varint()});
  });
  return sizes;
}

// AP mode keeps expiry rows at time 0 for deleted keys, and from kNever on for persistent ones.
int deadlines_in(const std::optional<std::string>& expiry_row) {
  const double time = expiry_row ? score_of(*expiry_row).value_or(0) : 0;
  return time > 0 && time < static_cast<double>(kNever) ? 1 : 0;
}

}  // namespace

const std::string& database_prefix(std::size_t database) {
  static const auto prefixes = [] {
    std::array<std::string, kDatabases> all;
    for (std::size_t i = 1; i < kDatabases; ++i) {
      all[i].append(kDatabaseArea).append(std::to_string(i)).push_back('/');
    }
    return all;
  }();
  CAPSTAN_ASSERT(database < kDatabases);
  return prefixes[database];
}

std::size_t database_of(ByteView key) {
  if (!in_database_area(key)) return 0;
  for (std::size_t database = 1; database < kDatabases; ++database) {
    if (key.starts_with(database_prefix(database))) return database;
  }
  return 0;
}

void count_database_key(Table& table, ByteView key, int keys, int expiring) {
  CAPSTAN_ASSERT(in_database_area(key));
  if (keys == 0 && expiring == 0) return;
  std::vector<DatabaseSize> sizes = stored_database_sizes(table);
  const std::size_t database = database_of(key);
  sizes.resize(std::max(sizes.size(), database + 1));
  sizes[database].keys += static_cast<std::uint64_t>(keys);
  sizes[database].expiring += static_cast<std::uint64_t>(expiring);
  while (!sizes.empty() && sizes.back().keys == 0 && sizes.back().expiring == 0) sizes.pop_back();
  if (sizes.empty()) return table.erase(Space::kTally, kDatabaseTally);
  std::string row;
  for (const DatabaseSize& size : sizes) {
    put_varint(row, size.keys);
    put_varint(row, size.expiring);
  }
  table.put(Space::kTally, kDatabaseTally, row);
}

void count_database_expiry(Table& table, ByteView key, const std::optional<std::string>& was,
                           const std::optional<std::string>& is) {
  count_database_key(table, key, 0, deadlines_in(is) - deadlines_in(was));
}

std::vector<DatabaseSize> database_sizes(const Table& table) {
  std::vector<DatabaseSize> sizes = stored_database_sizes(table);
  for (DatabaseSize& size : sizes) {
    if (static_cast<std::int64_t>(size.keys) < 0) size.keys = 0;
    if (static_cast<std::int64_t>(size.expiring) < 0) size.expiring = 0;
  }
  return sizes;
}

void add_database_sizes(std::vector<DatabaseSize>& sum, const std::vector<DatabaseSize>& more) {
  sum.resize(std::max(sum.size(), more.size()));
  for (std::size_t i = 0; i < more.size(); ++i) {
    sum[i].keys += more[i].keys;
    sum[i].expiring += more[i].expiring;
  }
}

}  // namespace capstan
