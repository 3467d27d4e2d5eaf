// Values of lives that are over, and older than deletes that are forgotten
// (ap/replica/stale_writes.h).
#include <doctest/doctest.h>

#include <algorithm>
#include <string>
#include <variant>

#include "tests/ap/engine/engine_world.h"

namespace capstan::ap::test {
namespace {

// Node 0 comes back from a copy of its disk with a value of "deleted" and of "kept" that nobody
// else has; the others have deleted the one key since, and forgotten that.
void restore_old(EngineWorld& world) {
  world.put(1, "deleted", "v");
  world.run(50);
  world.cut({{0}, {1, 2}});
  world.run(100);
  world.put(0, "deleted", "alone");
  world.put(0, "kept", "alone");
  world.run(2 * kSecondTicks);  // a checkpoint
  world.crash(0);
  const EngineWorld::Backup copy = world.back_up(0);
  world.wipe(0);
  world.heal();
  world.start(0);
  REQUIRE(world.run_until_equal(200) >= 0);
  world.erase(1, "deleted");
  world.run(300);
  REQUIRE(world.status(1).tombstones == 0);
  world.crash(0);
  world.restore(0, copy);
  world.start(0);
}

bool is_lost(EngineWorld& world, const std::string& key) {
  for (std::size_t i = 0; i < 3; ++i) {
    const Reply reply = world.get(i, ConflictsRequest{});
    const auto& all = std::get<ConflictsResult>(reply.body).conflicts;
    if (std::ranges::any_of(all, [&](const Conflict& one) { return one.key == key; })) return true;
  }
  return false;
}

}  // namespace

TEST_CASE("outlived: an old copy does not bring back what was deleted since") {
  EngineWorld world(3);
  restore_old(world);
  CHECK(world.run_until_equal(300) >= 0);
  for (std::size_t i = 0; i < 3; ++i) CHECK(!world.read(i, "deleted"));
  CHECK(is_lost(world, "deleted"));
  CHECK(world.read(1, "kept").has_value() != is_lost(world, "kept"));
  CHECK(world.status(1).returned == 0);
}

}  // namespace capstan::ap::test
