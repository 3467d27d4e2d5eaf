// Reads AP keys for a served sync (ap/replica/sync_server.h), each as a delta or whole. A large key
// takes several items, and so can span slices.
#pragma once

#include <optional>
#include <string>

#include "ap/replica/cell_snapshots.h"
#include "ap/wire/message.h"

namespace capstan::ap {

class KeySource {
 public:
  // The next item of `key`, with about `bytes` of cells. nullopt: the requester needs nothing of
  // the key. `is_whole`: the key's bucket is sent whole.
  std::optional<CellState> read(const CellSnapshot& snapshot, const SyncRequest& request,
                                const std::string& key, bool is_whole, std::size_t bytes);
  // The next read() begins a key.
  void restart() { cursor_ = {}; }

 private:
  KeyCursor cursor_;
};

}  // namespace capstan::ap
