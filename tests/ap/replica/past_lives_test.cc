// Starts that were not clean leave lives behind, and writes need not speak of them for ever.
#include <doctest/doctest.h>

#include <cstddef>
#include <string>
#include <variant>

#include "ap/wire/packed.h"
#include "tests/ap/engine/engine_world.h"

namespace capstan::ap::test {
namespace {

// Of the messages by which node 0 tells of a write, and of how it is afterwards.
struct Bytes {
  std::size_t write = 0, beat = 0;
};
Bytes bytes_of_write(EngineWorld& world) {
  Bytes bytes;
  world.on_send = [&](std::size_t from, const Message& message) {
    if (from != 0) return;
    if (std::holds_alternative<Delta>(message.body)) bytes.write = pack(message.body).size();
    if (std::holds_alternative<Beat>(message.body)) bytes.beat = pack(message.body).size();
  };
  world.put(0, "k", "v");
  world.run(20);
  world.on_send = nullptr;
  REQUIRE(bytes.write > 0);
  REQUIRE(bytes.beat > 0);
  return bytes;
}

// Node 0 comes back so many times after a crash, and writes in each life.
void live(EngineWorld& world, int times) {
  for (int i = 0; i < times; ++i) {
    world.put(0, "life", std::to_string(i));
    world.run(20);
    world.crash(0);
    world.start(0);
    REQUIRE(world.run_until_equal(200) >= 0);
  }
  world.run(100);
}

}  // namespace

TEST_CASE("past lives: a write and a beat are as short after many starts as before") {
  EngineWorld world(3);
  for (std::size_t i = 0; i < 3; ++i) world.put(i, "first", "v");
  world.run(100);
  const auto restart = [&](int times) {
    if (world.stores_keys) world.erase(0, "k");  // a head lists the last few writers of its key
    live(world, times);
  };
  const Bytes before = bytes_of_write(world);
  restart(3);
  const Bytes few = bytes_of_write(world);
  restart(20);
  const Bytes many = bytes_of_write(world);
  CHECK(many.write <= few.write + 2);
  CHECK(many.beat <= few.beat + 2);
  CHECK(few.write <= before.write + sizeof(std::uint64_t) + 2);
  CHECK(few.beat <= before.beat + 2);
}

TEST_CASE("past lives: the log is read back by who has only itself") {
  EngineWorld world(3);
  live(world, 5);
  bytes_of_write(world);
  world.put(1, "other", "w");
  world.run(5);
  world.crash(0);
  world.cut({{0}, {1, 2}});
  world.start(0);
  CHECK(world.read(0, "k") == "v");
  CHECK(world.read(0, "other") == "w");
}

TEST_CASE("past lives: who does not know them by name is told all the same") {
  EngineWorld world(3);
  live(world, 5);
  world.crash(1);
  world.wipe(1);
  world.put(0, "away", "v");
  world.start(1);
  for (int i = 0; i < 50; ++i) {
    world.put(0, "k" + std::to_string(i), "v");
    world.run(1);
  }
  CHECK(world.run_until_equal(300) >= 0);
  CHECK(world.read(1, "away") == "v");
}

}  // namespace capstan::ap::test
