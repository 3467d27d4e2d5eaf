// The keys of Redis's numbered databases. Database N from 1 on stores KEY as `__capstan_db/N/KEY`.
// Database 0 consists of all keys outside `__capstan_db/`.
//
// One row of Space::kTally counts the keys in that area. It is absent while the area is empty.
//
//   "D"   (v keys, v keys with a TTL)...   by database; the first pair counts malformed names
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "core/api/reply.h"
#include "core/storage/table.h"

namespace capstan {

inline constexpr std::size_t kDatabases = 16;
inline constexpr ByteView kDatabaseArea = "__capstan_db/", kDatabaseAreaEnd = "__capstan_db0";

inline bool in_database_area(ByteView key) { return key.starts_with(kDatabaseArea); }
// Empty for database 0.
const std::string& database_prefix(std::size_t database);
// 0 if the key has no database's prefix.
std::size_t database_of(ByteView key);

// A key in the area was created (1) or removed (-1), or has gained or lost its TTL.
void count_database_key(Table& table, ByteView key, int keys, int expiring = 0);
// The same for a change of the expiry row of a key in the area.
void count_database_expiry(Table& table, ByteView key, const std::optional<std::string>& was,
                           const std::optional<std::string>& is);
// The counts of the tally row. Trailing empty databases are omitted.
std::vector<DatabaseSize> database_sizes(const Table& table);
void add_database_sizes(std::vector<DatabaseSize>& sum, const std::vector<DatabaseSize>& more);

}  // namespace capstan
