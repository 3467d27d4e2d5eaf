// A cluster keeps the mode in which it was founded: that group holds its members and users. Once
// the default keyspace has switched, a node accepts either --mode. The file `switched` in the data
// directory records this, because the node needs its mode before it can read the Raft log.
#pragma once

#include <optional>
#include <string>

#include "core/util/result.h"
#include "core/util/types.h"

namespace capstan::node {

struct StoredMode {
  Mode founded_in;
  bool has_switched;
};
// Nullopt if the directory has no readable identity.
std::optional<StoredMode> stored_mode(const std::string& data_dir);

Status record_default_switch(const std::string& data_dir, NodeId node);

}  // namespace capstan::node
