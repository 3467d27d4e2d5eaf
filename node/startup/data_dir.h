// Opens a store: locks its directory, reads it, and runs the plan of store_plan.h. The server, the
// simulator and the offline commands open every store through open_data_dir().
#pragma once

#include <memory>
#include <string>

#include "node/startup/store_plan.h"

namespace capstan::node {

struct DataDir {
  std::unique_ptr<FileLock> lock;
  std::unique_ptr<Directory> root;
  std::unique_ptr<Directory> wal_directory;  // outlives the log
  Identity identity;                         // as stored, with the incarnation of this start
  Wal::Recovery log;
  std::shared_ptr<Base> base;
  bool fresh = false;  // this disk's first start
};

// Errors: those of lock_store() and plan_store(), kCorrupt, and I/O errors.
Result<DataDir> open_data_dir(const DataDirOptions& options,
                              FileSystem& files = posix_file_system());
// kBusy if another process has the store.
Result<std::unique_ptr<FileLock>> lock_store(FileSystem& files, const std::string& path);
// Allows a node to start on a restored store.
Status end_restore(DataDir& data);
// Stores the cluster version and the founding of a restored node in its default store at `path`.
Status found_restored_cluster(FileSystem& files, const std::string& path, DataDir& data,
                              ClusterVersion version);

}  // namespace capstan::node
