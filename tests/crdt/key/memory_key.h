#pragma once

#include "crdt/key/key.h"

namespace capstan::key_test {

inline KeyState delta_of(const KeyChanges& changes) {
  KeyState delta{changes.head(), {}, false};
  changes.each([&](std::string_view element, KeyCell cell, bool with_value) {
    if (!with_value) cell.reg.value.reset();
    delta.cells.set(element, std::move(cell));
  });
  return delta;
}

// A key that owns its parts.
struct MemoryKey {
  KeyState state;
  KeyUpkeep upkeep;

  ReplicatedKey open() { return {state.head, state.cells, upkeep}; }
  KeyView view(KeyClock clock) const { return {state.head, state.cells, clock}; }
  KeyState delta_for(const VersionVector& vector) const {
    return key_delta(state.head, state.cells, vector);
  }
  // Merges one part for each cell.
  ReplicatedKey::Receipt merge_in_parts(const MemoryKey& sender, KeyCursor cursor,
                                        const VersionVector& base, const VersionVector& they_saw,
                                        const VersionVector& we_saw, const Dot& dot,
                                        KeyClock clock) {
    const KeyHead before = state.head;
    ReplicatedKey::Receipt all;
    do {
      const KeyHead* begun = cursor.next ? &before : nullptr;
      const KeyState part = cursor.read(sender.state.head, sender.state.cells, base, 1);
      ReplicatedKey::Receipt one = open().merge({part, they_saw, we_saw, begun}, dot, clock);
      all.wrote = one.wrote;
      all.losses.insert(all.losses.end(), one.losses.begin(), one.losses.end());
    } while (cursor.next);
    return all;
  }
  bool empty() const { return state == KeyState(); }
};

}  // namespace capstan::key_test
