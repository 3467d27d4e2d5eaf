// Imports, old copies and salvaged writes (ap/engine/importer.h, ap/replica/stale_writes.h).
#include <doctest/doctest.h>

#include <array>
#include <cstddef>
#include <cstdint>
#include <map>
#include <string>

#include "ap/replica/collected_deletes.h"
#include "core/util/random.h"
#include "tests/ap/engine/late_write_scenarios.h"

namespace capstan::ap::test {
namespace {

TEST_CASE("late writes: only a write to a deleted key is discarded, after any rebuilds") {
  for (const WayBack way : {WayBack::kOldCopy, WayBack::kSalvage, WayBack::kImport}) {
    for (unsigned rebuilt = 0; rebuilt < 8; ++rebuilt) {
      CAPTURE(way);
      CAPTURE(rebuilt);
      CHECK(late_writes_return(way, rebuilt) == "");
    }
  }
}

TEST_CASE("late writes: an unsafe or abandoned import changes nothing") {
  CHECK(import_meets_old_copy() == "");
  CHECK(import_of_current_member() == "");
  CHECK(import_from_wrong_clock() == "");
  CHECK(import_is_abandoned() == "");
}

// Each '#' becomes a random digit.
void write_at_random(EngineWorld& world, std::size_t node, Rng& rng) {
  constexpr std::array kWrites{
      "set s# #",       "set s# # ex 9000", "del s#",       "append s# #",   "expire s# 5000",
      "persist s#",     "incrby n# #",      "hset h# f# #", "hdel h# f#",    "del h#",
      "hincrby c f# #", "sadd t m#",        "srem t m#",    "zadd z # m#",   "zrem z m#",
      "rpush l #",      "lpop l",           "pfadd p #",    "max.set max #", "mv.set mv #"};
  std::string command = kWrites[rng.below(kWrites.size())];
  for (char& c : command) c = c == '#' ? static_cast<char>('1' + rng.below(3)) : c;
  redis(world, node, command);
  world.run(1);
}

void write_on_both_sides(EngineWorld& world, std::uint64_t seed) {
  Rng rng(seed);
  world.run(kSecondTicks);
  for (int i = 0; i < 30; ++i) write_at_random(world, rng.below(3), rng);
  isolate_first(world);
  for (int i = 0; i < 60; ++i) write_at_random(world, rng.below(2), rng);
}

std::string all_values(EngineWorld& world, std::size_t node) {
  return redis(world, node,
               "get s1; get s2; get s3; get n1; get n2; get n3; "
               "pexpiretime s1; pexpiretime s2; pexpiretime s3; "
               "hgetall h1; hgetall h2; hgetall h3; hgetall c; smembers t; "
               "zrange z 0 -1 withscores; lrange l 0 -1; pfcount p; max.get max; mv.get mv");
}

TEST_CASE("late writes: an import gives the result of a heal, also if it is repeated") {
  for (std::uint64_t seed = 1; seed <= 30; ++seed) {
    CAPTURE(seed);
    EngineWorld healed(3), world(3);
    write_on_both_sides(healed, seed);
    healed.heal();
    healed.run(3 * kSecondTicks);

    write_on_both_sides(world, seed);
    const FormerStore store(world, 0);
    replace_disk_of(world, 0);
    REQUIRE(all_values(world, 1) != all_values(healed, 1));
    const std::size_t first = seed % 3;
    for (const ImportRequest& request : store.requests(world, first, seed % 2 == 0 ? 1 : 1000)) {
      REQUIRE(world.get(first, request).outcome == Outcome::kOk);
    }
    world.run(static_cast<int>(seed % 5));
    world.crash(first);
    REQUIRE(store.import(world, (first + 1) % 3) == Reason::kNone);
    world.start(first);
    world.run(3 * kSecondTicks);
    for (std::size_t node = 0; node < 3; ++node) {
      CHECK(all_values(world, node) == all_values(healed, 1));
    }
  }
}

TEST_CASE("deleted keys: a list never understates a delete, and survives its encoding") {
  Rng rng(1);
  for (const std::size_t capacity : {0U, 1U, 7U, 40U}) {
    DeletedKeys list;
    std::map<std::string, Stamp> model;
    for (int i = 0; i < 100; ++i) {
      const std::string key = std::to_string(rng.below(40));
      const Stamp stamp{1 + rng.below(50)};
      list.add({{xxh3(key), stamp}}, capacity);
      model[key] = std::max(model[key], stamp);
      for (const auto& [name, latest] : model) {
        REQUIRE(list.until(name, false) >= latest);
        if (model.size() <= capacity) REQUIRE(list.until(name, false) == latest);
      }
    }
    std::string bytes;
    list.put(bytes);
    for (std::size_t size = 0; size <= bytes.size(); ++size) {
      Reader in(ByteView(bytes).substr(0, size));
      const DeletedKeys read = DeletedKeys::read(in);
      CHECK(in.ok() == (size == bytes.size()));
      if (in.ok()) CHECK(read == list);
    }
  }
}

TEST_CASE("deleted keys: the oldest delete leaves a full list, also after a restart") {
  MemoryBase base;
  Table table(base);
  std::uint64_t time = 0;
  const auto add = [&](CollectedDeletes& to, const std::string& key) {
    ++time;
    to.remove(key);
    to.add(key, {{time}, {{{1}, 1}, {time}}}, [](const Dot&) {});
  };
  CollectedDeletes before(table), after(table);
  add(before, "z");
  add(before, "a");
  after.load();
  for (std::size_t i = 1; i < kCollectedDeletesMax; ++i) add(after, "hot");
  CHECK(after.until("never deleted", false) == Stamp{1});
  for (int i = 0; i < 10; ++i) add(after, "hot");
  CHECK(after.until("never deleted", false) == Stamp{2});
  CHECK(after.until("hot", true) == Stamp{time});
}

}  // namespace
}  // namespace capstan::ap::test
