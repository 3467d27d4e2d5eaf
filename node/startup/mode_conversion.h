// A cluster keeps the mode in which it was founded, because that group holds its members and users.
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
#include <vector>

#include "node/startup/data_dir.h"
#include "node/startup/node_files.h"

namespace capstan::node {

// Step 1.
Status begin_mode_conversion(FileSystem& files, const std::string& data_dir, NodeId node,
                             Epoch keyspace);

// Step 2, as a pure function. Returns nullopt if no conversion has begun.
struct ModeConversion {
  Mode mode;  // in which the cluster was founded
  std::vector<FileStep> steps = {};
};
std::optional<ModeConversion> plan_mode_conversion(const NodeFiles& found,
                                                   const std::string& data_dir);

// Step 3. It does nothing unless a converted store belongs to the keyspace, and its path is free.
Status adopt_converted_store(FileSystem& files, const std::string& data_dir, Epoch keyspace,
                             DataDirOptions options);

}  // namespace capstan::node
