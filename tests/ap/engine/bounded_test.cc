// Numbers that never fall below 0, on whatever side of a cut they are taken from.
#include <doctest/doctest.h>

#include <algorithm>
#include <string>

#include "core/util/random.h"
#include "tests/ap/engine/engine_world.h"

namespace capstan::ap::test {
namespace {

// What is left, or -1: refused.
std::int64_t take(EngineWorld& world, std::size_t node, std::int64_t amount) {
  const DataResult said = world.run_data(node, {"bounded.take", "stock", std::to_string(amount)});
  const auto* left = std::get_if<std::int64_t>(&said.value);
  return left == nullptr ? -1 : *left;
}
std::int64_t add(EngineWorld& world, std::size_t node, std::int64_t amount) {
  const DataResult said = world.run_data(node, {"bounded.add", "stock", std::to_string(amount)});
  return std::get<std::int64_t>(said.value);
}
struct Seen {
  std::int64_t all, here;
};
Seen look(EngineWorld& world, std::size_t node) {
  const DataResult said = world.run_data(node, {"bounded.get", "stock"});
  const auto& parts = std::get<std::vector<DataResult>>(said.value);
  return {std::get<std::int64_t>(parts[0].value), std::get<std::int64_t>(parts[1].value)};
}

}  // namespace

TEST_CASE("bounded: a node that has none asks the others, and then has some") {
  EngineWorld world(3);
  CHECK(add(world, 0, 100) == 100);
  world.run(20);
  CHECK(look(world, 1).all == 100);
  CHECK(look(world, 1).here == 0);
  CHECK(take(world, 1, 10) == -1);
  world.run(5);
  CHECK(look(world, 1).here == 50);
  CHECK(take(world, 1, 10) == 90);
  CHECK(take(world, 1, 95) == -1);  // there are not so many
  world.run(5);
  CHECK(take(world, 1, 60) == -1);  // and now it asks for the rest
  world.run(5);
  CHECK(take(world, 1, 60) == 30);
}

TEST_CASE("bounded: two sides of a cut together never take more than there is") {
  for (std::uint64_t seed = 1; seed <= 30; ++seed) {
    Rng rng(seed);
    EngineWorld world(3);
    std::int64_t there = 0, refused = 0;
    for (int step = 0; step < 120; ++step) {
      const std::size_t node = rng.below(3);
      const auto amount = static_cast<std::int64_t>(1 + rng.below(5));
      switch (rng.below(12)) {
        case 0:
          world.cut({{rng.below(3)}, {0, 1, 2}});
          break;
        case 1:
          world.heal();
          break;
        case 2:
          world.crash(node);  // and all it has told its clients is on its disk
          world.start(node);
          break;
        case 3:
          add(world, node, amount);
          there += amount;
          break;
        default:
          if (take(world, node, amount) < 0) {
            ++refused;
          } else {
            there -= amount;
          }
      }
      world.run(static_cast<int>(rng.below(30)));
      CAPTURE(seed);
      CAPTURE(step);
      REQUIRE(there >= 0);
    }
    CHECK(refused > 0);
    world.heal();
    world.run(100);
    REQUIRE(world.run_until_equal(200) >= 0);
    for (std::size_t node = 0; node < 3; ++node) CHECK(look(world, node).all == there);
  }
}

TEST_CASE("bounded: a restarted node takes nothing before it has met all others") {
  EngineWorld world(3);
  add(world, 0, 10);
  world.run(20);
  world.cut({{0}, {1, 2}});
  world.crash(0);
  world.start(0);
  world.run(50);
  CHECK(take(world, 0, 1) == -1);
  CHECK(look(world, 0).here == 0);
  world.heal();
  world.run(50);
  CHECK(take(world, 0, 1) == 9);
  world.stop(0);
  world.cut({{0}, {1, 2}});
  world.start(0);
  CHECK(take(world, 0, 1) == -1);  // its directory could be an old copy
  world.heal();
  world.run(100);
  CHECK(take(world, 0, 1) == 8);
}

TEST_CASE("bounded: what a removed member had can be taken by the others") {
  EngineWorld world(3);
  add(world, 2, 10);
  world.run(20);
  const Reply removed =
      world.get(0, MemberChangeRequest{.action = MemberChangeRequest::Action::kRemove,
                                       .member = EngineWorld::id(2)});
  CHECK(removed.outcome == Outcome::kOk);
  world.run(20);
  CHECK(take(world, 1, 4) == -1);
  world.run(20);
  CHECK(take(world, 1, 4) == 6);
  world.run(20);
  CHECK(take(world, 0, 4) == 2);
}

}  // namespace capstan::ap::test
