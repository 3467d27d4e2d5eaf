// Creates a member of a new cluster from a backup file, an etcd snapshot or a surviving data
// directory. The new cluster has its own ID, so it rejects the members of the old one.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "node/config/serve_config.h"
#include "node/machine/backup_format.h"
#include "node/server/etcd_import.h"

namespace capstan::node {

struct RestoreFrom {
  std::string backup;               // a file, or
  std::string data_dir;             // of a stopped member
  std::uint64_t revision_bump = 0;  // see BackupLoader::finish()
  bool skip_hash_check = false;     // of an etcd snapshot
};

struct Restored {
  BackupManifest source;
  ClusterId cluster;                       // the new one
  std::vector<std::string> left_out = {};  // prefixes of AP keyspaces that the source lacks
  std::uint64_t entries = 0;               // replayed from the member's Raft log
  std::optional<EtcdImportSummary> etcd = {};
};

// Fills config.data_dir, which must not hold a node. A file is verified before anything is written.
// No node starts on the result of a failed or interrupted restore. ErrorCode::kInvalid means that
// `config` does not fit the source.
Result<Restored> restore(const RestoreFrom& from, const ServeConfig& config);

}  // namespace capstan::node
