// The figures that a status reports about a replica's data. The engine keeps a copy, because the
// replica itself shows trial writes and half-applied commands while a job is suspended.
#pragma once

#include <cstddef>
#include <cstdint>
#include <vector>

#include "ap/engine/data_rules.h"
#include "ap/engine/key_count.h"
#include "ap/replica/replica.h"

namespace capstan::ap {

struct DataSummary {
  // Takes constant time. With many sweeps in progress, deleted_keys keeps its previous value.
  void update(const Replica& replica, const Table& table, const DataRules& rules);
  // Both leave out the deleted keys.
  std::uint64_t keys() const;
  std::vector<DatabaseSize> databases() const;

  Revision revision;
  VersionVector vector;
  Hash128 digest;
  std::uint64_t stored_keys = 0;  // with a value, and collections
  std::vector<DatabaseSize> stored_databases;
  KeyCount deleted_keys;            // of those, the ones that wait for their sweep
  std::uint64_t expiring_keys = 0;  // needs a scan, so update() leaves it to the caller
  std::uint64_t tombstones = 0;
  std::size_t table_bytes = 0;
  bool has_rows = false;  // their conversion changes the counts, and takes no revision
};

}  // namespace capstan::ap
