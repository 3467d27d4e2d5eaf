// A backup that is also an etcd snapshot (docs/backup.md).
//
// etcd's buckets hold all that etcd can represent. One more bucket holds a backup in Capstan's own
// format, without the values that the key bucket has. The file therefore restores completely in
// Capstan, and stores each value once.
//
// Invariant: the extra bucket is used only while the file is as it was written. etcd keeps the
// bucket in its later snapshots, where it is outdated.
#pragma once

#include <memory>
#include <optional>
#include <string>

#include "node/server/backup_file.h"

namespace capstan::node {

// A BackupFormat. It reads the stores twice, because the first page depends on all others.
std::unique_ptr<BackupWriter> write_etcd_snapshot(NodeSnapshot snapshot);

bool is_etcd_snapshot_backup(const std::string& path);
// As read_backup(), but errors do not name the path.
Result<VerifiedBackup> read_etcd_snapshot_backup(const std::string& path, ProgressMeter& progress,
                                                 const BackupRowSink& sink);

}  // namespace capstan::node
