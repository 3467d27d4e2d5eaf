// The file `access` in a data directory holds the users and roles that the node last enforced
// (node/machine/access_gate.h). Release 0.1.0 ignores it.
#pragma once

#include <memory>
#include <string>

#include "core/storage/file.h"
#include "node/machine/access_gate.h"

namespace capstan::node {

// Reads the file now, and returns a function that replaces it atomically and durably. A corrupted
// file, or one from another node's directory, counts as missing.
SavedAccess open_access_file(const std::shared_ptr<Directory>& directory, NodeId node);
SavedAccess open_access_file(const std::string& data_dir, NodeId node);

}  // namespace capstan::node
