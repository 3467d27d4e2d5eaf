// Replicas that start from an old copy of their directory.
#include <doctest/doctest.h>

#include <set>
#include <string>

#include "core/storage/incarnation.h"
#include "tests/ap/engine/engine_world.h"

namespace capstan::ap::test {

TEST_CASE("ap copies: isolated starts from the same copies reuse no write ID and converge") {
  for (const bool clean : {true, false}) {
    CAPTURE(clean);
    EngineWorld world(3);
    world.run_data(2, {"incrby", "n", "5"});
    world.run(50);
    std::vector<EngineWorld::Backup> copies;
    for (std::size_t node = 0; node < 2; ++node) {
      if (clean) world.stop(node);
      copies.push_back(world.back_up(node));
    }
    std::set<WriteId> ids;
    for (int round = 1; round <= 6; ++round) {
      world.cut({{0}, {1}, {2}});
      for (std::size_t node = 0; node < 2; ++node) {
        world.crash(node);
        world.restore(node, copies[node]);
        world.start(node);
        CHECK(ids.insert(world.put(node, std::to_string(ids.size()), "v").write_id).second);
        world.run_data(node, {"incrby", "n", "10"});
      }
      world.run(50);
      world.heal();
      REQUIRE(world.run_until_equal(5 * kSecondTicks) >= 0);
      CHECK(world.read(0, "n") == std::to_string(5 + 20 * round));
      CHECK(world.status(0).keys == ids.size() + 1);
    }
  }
}

TEST_CASE("ap copies: incarnations keep growing through a million starts") {
  Incarnation last = next_ap_incarnation(0, 7);
  CHECK(last == 1);
  Rng rng(1);
  bool grows = true;
  for (int start = 0; start < 1'000'000; ++start) {
    const Incarnation next = next_ap_incarnation(last, rng.next());
    grows = grows && next > last;
    last = next;
  }
  CHECK(grows);
}

TEST_CASE("ap copies: a copy that predates the list of retired actors catches up") {
  EngineWorld world(2);
  const EngineWorld::Backup copy = world.back_up(0);
  for (int start = 0; start < 8; ++start) {
    world.crash(0);
    world.restore(0, world.back_up(0));  // takes a random step
    world.start(0);
    world.put(0, "k", "v");
    world.run(2 * kSecondTicks);
  }
  world.crash(0);
  world.restore(0, copy);
  world.start(0);
  CHECK(world.run_until_equal(10 * kSecondTicks) >= 0);
}

}  // namespace capstan::ap::test
