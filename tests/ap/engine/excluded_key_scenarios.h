// Reports of excluded members against the outlines of keys, without a Raft log.
#pragma once

#include <cstddef>
#include <map>
#include <optional>
#include <string>

#include "ap/engine/excluded_key.h"
#include "tests/ap/engine/redis_text.h"

namespace capstan::ap::test {

using Outlines = std::map<std::string, std::string, std::less<>>;

// Returns the sum of the reported increments. The report stops after `cells_max` cells.
inline Amount report_increments(Engine& excluded, const VersionVector& cut, Outlines& log,
                                std::size_t cells_max) {
  const auto find = [&](ByteView name) {
    const auto at = log.find(name);
    return at == log.end() ? std::nullopt : std::optional(at->second);
  };
  const ExcludedKey::Context context{excluded.vector(), cut, 0, find,
                                     [](const KeySlot&) { return false; }};
  Amount sum;
  each_excluded_key(excluded.table(), excluded.vector(), {}, [&](const StoredKey& key) {
    const ExcludedKey merge(key, context);
    if (merge.outline()) log[merge.outline()->first] = merge.outline()->second;
    key.cells().scan(
        {}, [](const CellSummary&) { return true; },
        [&](ByteView element, const KeyCell& cell) {
          if (cells_max-- == 0) return false;
          const ExcludedKey::ElementChange change = merge.element(element, cell, true);
          if (change.outline) log[change.outline->first] = change.outline->second;
          sum = sum + change.increment;
          return true;
        });
    return true;
  });
  return sum;
}

// Two excluded members share some increments. Their reports stop, interleave and start again.
inline std::string repeated_report_finds_nothing() {
  EngineWorld world(3);
  redis(world, 0, "hincrby h a 1; hincrby h b 2; hincrby h c 4");
  world.run(kSecondTicks);
  world.cut({{0}, {1, 2}});
  redis(world, 0, "hincrby h a 8; hincrby h b 8; hincrby h c 8");
  redis(world, 1, "hincrby h a 16; hincrby h c 32");
  world.run(kSecondTicks);
  world.cut({{0}, {1}, {2}});
  redis(world, 1, "hincrby h c 64");
  redis(world, 2, "del h; hincrby h b 128");
  const Amount expected = 64 + 128 - (1 + 2 + 4);  // the delete has seen 16 and 32
  Engine& others = world.engine(0);
  Outlines at_cutover;
  others.each_cell({}, [&](ByteView row, const Cell&) {
    for (auto& outline : key_outlines(others.table(), row, {})) at_cutover.insert(outline);
    return true;
  });
  for (std::size_t order = 0; order < 32; ++order) {
    Outlines log = at_cutover;
    const std::size_t first = 1 + order % 2;
    Amount sum = report_increments(world.engine(first), others.vector(), log, order / 2 % 4);
    sum = sum + report_increments(world.engine(3 - first), others.vector(), log, order / 8);
    for (const std::size_t node : {first, 3 - first, first}) {
      sum = sum + report_increments(world.engine(node), others.vector(), log, SIZE_MAX);
    }
    if (sum != expected) return "order " + std::to_string(order) + " adds " + sum.text();
  }
  return "";
}

}  // namespace capstan::ap::test
