// Converts the rows of a backup's CP store into the buckets of an etcd database. The rows must
// arrive in the order of their sub-databases.
#pragma once

#include <cstdint>
#include <optional>
#include <set>
#include <string>
#include <utility>

#include "core/storage/memory_base.h"
#include "core/storage/table.h"
#include "node/server/etcd_export.h"
#include "node/server/etcd_records.h"

namespace capstan::node {

class CpRowConverter {
 public:
  CpRowConverter(Mode mode, BoltWriter& file, OmissionSink omitted)
      : mode_(mode), file_(file), omitted_(std::move(omitted)) {}

  Status add(GroupId store, const Change& row);
  // The number of history rows that have become records of the key bucket.
  std::uint64_t changes() const { return summary_.changes; }
  // `may_disable_auth`: authentication is disabled if etcd cannot verify the root password.
  EtcdExportSummary finish(bool may_disable_auth = true);

 private:
  EtcdDatabaseWriter& database();
  // The CP store may have outdated or partly copied rows of an AP keyspace.
  bool is_cp(ByteView key) const { return rules_.of(key).mode == Mode::kCp; }
  void report_element(ByteView name);

  Mode mode_;
  BoltWriter& file_;
  OmissionSink omitted_;
  MemoryBase empty_;
  Table meta_{empty_};
  Space space_ = Space::kMeta;
  KeyspaceRules rules_;
  std::optional<EtcdDatabaseWriter> database_;
  std::set<std::string> retired_;  // deleted collections whose rows are still being reclaimed
  std::string last_collection_, last_key_;
  bool has_ap_users_ = false;
  EtcdExportSummary summary_;
};

}  // namespace capstan::node
