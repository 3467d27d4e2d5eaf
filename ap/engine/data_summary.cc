#include "ap/engine/data_summary.h"

#include "datatypes/element.h"

namespace capstan::ap {

void DataSummary::update(const Replica& replica, const Table& table, const Reclaimer& reclaimer) {
  vector = replica.vector();
  digest = replica.digest();
  tombstones = replica.tombstones();
  table_bytes = table.bytes();
  if (revision == replica.revision()) return;
  revision = replica.revision();
  stored_keys = replica.keys() + collections(table);
  deleted_keys = reclaimer.deleted_keys_if_few().value_or(deleted_keys);
}

}  // namespace capstan::ap
