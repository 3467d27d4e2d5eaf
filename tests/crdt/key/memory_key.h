#pragma once

#include "crdt/key/key.h"

namespace capstan::key_test {

// A key that owns its parts.
struct MemoryKey {
  KeyState state;
  KeyUpkeep upkeep;

  ReplicatedKey open() { return {state.head, state.cells, upkeep}; }
  KeyView view(KeyClock clock) const { return {state.head, state.cells, clock}; }
  KeyState delta_for(const VersionVector& vector) const {
    return key_delta(state.head, state.cells, vector);
  }
  bool empty() const { return state == KeyState(); }
};

}  // namespace capstan::key_test
