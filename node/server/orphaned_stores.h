// Reads the AP stores in orphaned/ for the conflict log (node/machine/archive_service.h).
//
// The empty file `listed` in a store says that the Raft log has its writes. It only saves a second
// reading, so it need not be durable.
#pragma once

#include <stop_token>
#include <string>
#include <vector>

#include "node/machine/stores.h"

namespace capstan::node {

std::vector<Stores::Unlisted> unlisted_stores(const std::vector<std::string>& paths);
void mark_store_listed(const std::string& path);

// Blocks. It fails if the entries exceed the size of the conflict log.
Result<std::vector<ap::Loss>> read_orphaned_store(const std::string& path, VersionVector known,
                                                  const std::stop_token& stop);

}  // namespace capstan::node
