// No peer may receive a restored write before it is durable (ap/replica/rebuild.h).
//
// A node learns of durability in its next turn at the earliest. The receipts
// (ap/replica/restored_increments.h) distinguish restored writes from those of clients.
#pragma once

#include <map>
#include <set>
#include <string>

#include "ap/engine/engine.h"
#include "ap/replica/cell.h"
#include "datatypes/element.h"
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
    if (engine.keeps_back()) salvaging_.insert(node);
    const bool has_restored = !engine.keeps_back() && salvaging_.erase(node) > 0;
    if (engine.busy() || (unsent_.empty() && !has_restored)) return;
    const ap::Engine::Fingerprint state = engine.fingerprint();
    for (const auto& [origin, write] : unsent_) {
      if (state.actor.node != write.dot.actor.node && state.vector.covers(write.dot)) {
        world_.fail("salvage", "a peer received a restored write before it was durable");
      }
    }
    if (!has_restored) return;
    const std::string prefix = collection_name({}, DataType::kRegister) + 'i';
    engine.rows().scan(Space::kCell, prefix, end_of_prefix(prefix), [&](ByteView, ByteView cell) {
      const Dot dot = ap::decode_cell(cell).tag.dot;
      if (dot.actor == state.actor) unsent_[node] = {dot, world_.now()};
      return dot.actor != state.actor;
    });
  }

 private:
  struct Write {
    Dot dot;
    Micros time = 0;
  };

  World& world_;
  std::set<int> salvaging_;
  std::map<int, Write> unsent_;  // by origin
};

}  // namespace capstan::sim
