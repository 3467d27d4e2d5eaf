// A small file in a data directory that is replaced as a whole. `access` holds the users and roles
// that the node last enforced (node/machine/access_gate.h), and `lifecycle` its LifecycleRecord. A
// release ignores the files that are newer than it.
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <string>

#include "core/storage/file.h"
#include "core/util/types.h"
#include "node/startup/file_system.h"

namespace capstan::node {

struct SavedBytes {
  std::optional<std::string> bytes = {};
  std::function<Status(ByteView)> save = {};  // atomic and durable
  bool unreadable = false;                    // the file exists, but has no bytes
};

// Reads the file now. A corrupted file, or one from another node's directory, is unreadable.
SavedBytes open_state_file(const std::shared_ptr<Directory>& directory, const std::string& name,
                           NodeId node);
SavedBytes open_state_file(const std::string& data_dir, const std::string& name, NodeId node,
                           FileSystem& files = posix_file_system());

}  // namespace capstan::node
