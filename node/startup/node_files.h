// What the data directory says about the node, before any store is opened.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "core/storage/identity.h"
#include "node/startup/bootstrap_record.h"
#include "node/startup/file_system.h"

namespace capstan::node {

inline constexpr const char* kAccessFile = "access";
inline constexpr const char* kLifecycleFile = "lifecycle";
// The node needs its founding mode before it can read the Raft log. This file says that the default
// keyspace has switched, after which the node accepts either --mode.
inline constexpr const char* kSwitchedFile = "switched";

struct NodeFiles {
  std::vector<std::string> names, orphaned;
  std::optional<Identity> identity;  // nullopt without the file
  Result<BootstrapRecord> bootstrap = fail(ErrorCode::kNotFound, "bootstrap");
  bool has_switched = false;
};

// Writes nothing. A missing directory is empty, and an unreadable identity is an error.
Result<NodeFiles> read_node_files(FileSystem& files, const std::string& path);

}  // namespace capstan::node
