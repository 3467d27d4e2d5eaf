#include "node/server/store_metrics.h"

#include <string>

namespace capstan::node {

void write_store_metrics(MetricsText& out, const GroupTable& groups,
                         const std::vector<StoreStatus>& stores) {
  struct Series {
    std::string labels;
    StoreStatus store;
    StatusResult group = {};
    bool ready = false;
  };
  std::vector<Series> all;
  for (const StoreStatus& store : stores) {
    all.push_back({"store=\"" + std::to_string(store.id.value) + "\",mode=\"" +
                       std::string(capstan::to_text(mode_of_store(store.id))) + "\"",
                   store});
    if (const ReplicationGroup* group = groups.find(store.id)) {
      group->engine->describe(all.back().group);
      all.back().ready = group->engine->ready();
    }
  }
  const auto gauge = [&](const char* name, const char* help, auto value) {
    for (const Series& s : all) out.gauge(name, help, s.labels, static_cast<double>(value(s)));
  };
  gauge("capstan_store_ready", "1 if the store's replication group can serve requests here.",
        [](const Series& s) { return s.ready; });
  gauge("capstan_store_keys", "Live keys in the store.",
        [](const Series& s) { return s.group.keys; });
  gauge("capstan_store_backend_bytes", "Size of the store's LMDB backend.",
        [](const Series& s) { return s.group.base_bytes; });
  gauge("capstan_store_wal_bytes", "Size of the store's live WAL segments.",
        [](const Series& s) { return s.group.wal_bytes; });
  gauge("capstan_store_memtable_bytes", "Size of the store's memtable.",
        [](const Series& s) { return s.group.table_bytes; });
  gauge("capstan_store_tombstones", "Tombstones that some member has not acknowledged.",
        [](const Series& s) { return s.group.tombstones; });
  gauge("capstan_store_disk_stall_seconds", "Time that the store's disk I/O has made no progress.",
        [](const Series& s) { return static_cast<double>(s.store.stalled_for) / kSecond; });
  gauge("capstan_store_corrupted", "1 if the last scrub found corruption that is not yet repaired.",
        [](const Series& s) { return !s.store.corruption.empty(); });
  for (const Series& s : all) {
    out.counter("capstan_store_conflicts_total", "Writes to the store lost to a concurrent write.",
                s.labels, static_cast<double>(s.group.conflicts));
  }
  for (const Series& s : all) {
    out.counter("capstan_store_scrubs_total", "Completed scrubs of the store.", s.labels,
                static_cast<double>(s.store.scrubs));
  }
}

}  // namespace capstan::node
