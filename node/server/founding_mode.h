// A cluster keeps the mode in which it was founded: that group holds its members and users. Once
// the default keyspace has switched, a node accepts either --mode. The file `switched` in the data
// directory records this, because the node needs its mode before it can read the Raft log.
//
// An empty node that reaches no member creates its directory in the mode of its flag. If a member
// later refuses that mode, the node converts the directory:
//
//   1. It creates orphaned/disk-NODE-keyspace-EPOCH, which records the decision, and restarts.
//   2. It moves its store there, and starts as a new disk in the other mode.
//   3. The store becomes its replica of the default keyspace, and gossip merges the writes.
//
// Invariants:
// - The identity moves last, so a start after a crash continues step 2.
// - No step deletes an AP store. `capstan status` reports one that remains in orphaned/.
#pragma once

#include <optional>
#include <string>

#include "core/storage/data_dir.h"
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

// Step 1.
Status begin_mode_conversion(const std::string& data_dir, NodeId node, Epoch epoch);
// Step 2. Returns the founding mode, or nullopt if no conversion has begun.
Result<std::optional<Mode>> continue_mode_conversion(const std::string& data_dir);
// Step 3. It does nothing unless a converted store belongs to the keyspace, and its path is free.
Status adopt_converted_store(const std::string& data_dir, Epoch keyspace, DataDirOptions options);

}  // namespace capstan::node
