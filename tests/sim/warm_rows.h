// For the oracles, whose own requests must run in the turn in which they observe a node.
#pragma once

#include "core/storage/memory_base.h"
#include "engine/row_loader.h"
#include "node/machine/machine.h"

namespace capstan::sim {

// Brings the rows of the request into the simulated page cache.
inline void warm_rows(node::Machine& machine, const RequestBody& body) {
  for (const node::ReplicationGroup& group : machine.groups().all()) {
    auto& backend = static_cast<MemoryBase&>(group.store->base());
    while (backend.is_cold()) {
      RowLoader loader = group.engine->row_loader();
      loader.add(body);
      if (loader.last() == nullptr) break;
      backend.finish_loads();
    }
  }
}

}  // namespace capstan::sim
