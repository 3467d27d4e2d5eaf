#include "ap/engine/data_summary.h"

#include <algorithm>
#include <utility>

#include "datatypes/databases.h"
#include "datatypes/element.h"

namespace capstan::ap {

void DataSummary::update(const Replica& replica, const Table& table, const DataRules& rules) {
  vector = replica.vector();
  digest = replica.digest();
  tombstones = replica.tombstones();
  table_bytes = table.bytes();
  const bool had_rows = std::exchange(has_rows, replica.key_store().has_rows());
  if (revision == replica.revision() && !had_rows) return;
  revision = replica.revision();
  stored_keys = replica.keys() + collections(table);
  stored_databases = database_sizes(table);
  deleted_keys = rules.rows() == nullptr ? KeyCount()
                                         : rules.rows()->deleted_keys(false).value_or(deleted_keys);
}

std::uint64_t DataSummary::keys() const {
  return stored_keys - std::min(stored_keys, deleted_keys.total);
}

std::vector<DatabaseSize> DataSummary::databases() const {
  std::vector<DatabaseSize> sizes = stored_databases;
  for (std::size_t i = 0; i < sizes.size(); ++i) {
    sizes[i].keys -= std::min(sizes[i].keys, deleted_keys.in_database.at(i));
  }
  return sizes;
}

}  // namespace capstan::ap
