// No write may be restored before every member has been heard, and no peer may receive it before it
// is durable (ap/replica/rebuild.h).
//
// A node learns of durability in its next turn at the earliest. A counter slot that no vector
// covers distinguishes a restored write from those of clients.
#pragma once

#include <algorithm>
#include <map>
#include <set>
#include <string>

#include "ap/engine/engine.h"
#include "ap/replica/cell.h"
#include "ap/replica/key_store.h"
#include "tests/sim/world.h"

namespace capstan::sim {

class SalvageOracle {
 public:
  explicit SalvageOracle(World& world) : world_(world) {}

  void turned(int node, const ap::Engine& engine) {
    // After the window, a copy of the directory could have delivered the write.
    std::erase_if(unsent_, [&](const auto& at) {
      return at.first == node || world_.now() > at.second.time + 5 * kMillisecond;
    });
    if (engine.keeps_back()) salvaging_[node] = {engine.vector(), unheard(engine)};
    const bool has_restored = !engine.keeps_back() && salvaging_.contains(node);
    const Turn before = has_restored ? salvaging_.extract(node).mapped() : Turn();
    if (engine.busy() || (unsent_.empty() && !has_restored)) return;
    const ap::Engine::Fingerprint state = engine.fingerprint();
    for (const auto& [origin, write] : unsent_) {
      if (state.actor.node != write.dot.actor.node && state.vector.covers(write.dot)) {
        world_.fail("salvage", "a peer received a restored write before it was durable");
      }
    }
    if (!has_restored) return;
    const auto is_restored = [&](const CounterSlot& slot) {
      return slot.live() && !state.vector.covers(slot.dot());
    };
    engine.rows().scan(Space::kCell, {}, {}, [&](ByteView, ByteView cell) {
      const Counter counter = ap::decode_cell(cell).counter;
      const CounterSlot* marker = counter.find(state.actor);
      if (marker != nullptr && !marker->live() && !before.vector.covers(marker->dot()) &&
          std::ranges::any_of(counter.slots(), is_restored)) {
        unsent_[node] = {marker->dot(), world_.now()};
      }
      return true;
    });
    ap::each_stored_key(engine.rows(), {}, {}, [&](const ap::StoredKey& key) {
      const Dot repair{state.actor, key.head().writer(state.actor).repaired};
      if (!before.vector.covers(repair) && !key.head().is_covered_by(state.vector)) {
        unsent_[node] = {repair, world_.now()};
      }
      return true;
    });
    for (const MemberId member : unheard(engine)) {
      if (unsent_.contains(node) && before.unheard.contains(member)) {
        world_.fail("salvage", "a write was restored although an unheard member may hold it");
      }
    }
  }

 private:
  struct Write {
    Dot dot;
    Micros time = 0;
  };

  struct Turn {
    VersionVector vector;
    std::set<MemberId> unheard;
  };

  static std::set<MemberId> unheard(const ap::Engine& engine) {
    std::set<MemberId> members;
    for (const auto& claim : engine.peer_claims()) {
      if (!claim.disk) members.insert(claim.member);
    }
    return members;
  }

  World& world_;
  std::map<int, Turn> salvaging_;
  std::map<int, Write> unsent_;  // by origin
};

}  // namespace capstan::sim
