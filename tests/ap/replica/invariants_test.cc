// One short history for each invariant of ap/replica/replica.h that no other test isolates.
#include <doctest/doctest.h>

#include <algorithm>
#include <cstddef>
#include <optional>
#include <string>
#include <variant>

#include "ap/wire/packed.h"
#include "tests/ap/replica/directed.h"

namespace capstan::ap::test {
namespace {

// Node 0 has written keys whose pushes are lost. A sync takes one slice for each.
struct MissedWrites : Schedule {
  static constexpr int kKeys = 20;

  MissedWrites() : Schedule({.nodes = 3}) {
    heal();
    write_all(0, "k");
  }
  void write_all(std::size_t node, const std::string& prefix) {
    for (int i = 0; i < kKeys; ++i) write(node, prefix + std::to_string(i), "v");
    for (std::size_t to = 0; to < 3; ++to) drop(node, to);
    deliver(node, node);  // makes the writes durable
  }
  int visible(std::size_t node, const std::string& prefix = "k") {
    int count = 0;
    for (int i = 0; i < kKeys; ++i) count += value(node, prefix + std::to_string(i)) ? 1 : 0;
    return count;
  }
  void exchange(std::size_t server, std::size_t client, int rounds) {
    for (int round = 0; round < rounds; ++round) {
      deliver(client, server);
      deliver(server, client);
    }
  }
};

TEST_CASE("replica invariants: a new disk does not reuse a dot") {
  Schedule s({.nodes = 3, .wipes = true});
  const Dot first = s.write(0, "a", "old");
  s.heal();
  s.wipe(0);
  CHECK(s.write(0, "b", "new") != first);
}

TEST_CASE("replica invariants: a sync brings a delete whose push was lost") {
  Schedule s({.nodes = 3});
  s.write(0, "a", "v");
  s.heal();
  s.write(0, "a", std::nullopt);
  for (const std::size_t to : {1U, 2U}) s.drop(0, to);
  s.heal();
  CHECK_FALSE(s.value(2, "a"));
  CHECK(s.counts().full_syncs == 0);
}

TEST_CASE("replica invariants: a tombstone stays until every member has it") {
  Schedule s({.nodes = 3});
  s.write(0, "a", "v");
  s.heal();
  s.write(0, "a", std::nullopt);
  s.deliver(0, 1);
  s.drop(0, 2);
  for (const std::size_t from : {1U, 2U}) deliver_beat(s, from, 0);
  s.tick(0, 5);
  CHECK(s.replica(0).tombstones() == 1);
}

TEST_CASE("replica invariants: a sync does not bring back a replaced sibling") {
  Schedule s({.nodes = 3});
  s.assign(0, "old");
  s.assign(2, "concurrent");
  s.deliver(0, 1);
  s.deliver(2, 0);
  s.drop(2, 1);
  s.assign(1, "new");
  for (const std::size_t to : {0U, 2U}) s.drop(1, to);
  s.heal();
  CHECK(s.check_end() == "");
}

TEST_CASE("replica invariants: a relayed write of a replaced disk is not applied") {
  Schedule s({.nodes = 3, .wipes = true});
  s.replica(0).write("a", "late");
  Ready ready = s.replica(0).take_ready();
  const auto push = std::ranges::find_if(
      ready.send_now, [](const auto& each) { return std::holds_alternative<Delta>(each.second); });
  REQUIRE(push != ready.send_now.end());
  const Body late = unpack(kind_of(push->second), shared_bytes(pack(push->second))).value();
  s.wipe(0);
  deliver_beat(s, 0, 2);
  s.replica(1).receive_relayed(Schedule::id(2), std::get<Delta>(late));
  s.replica(2).receive_relayed(Schedule::id(1), std::get<Delta>(late));
  CHECK(s.value(1, "a") == "late");  // it has not heard of the new disk
  CHECK_FALSE(s.value(2, "a"));
}

TEST_CASE_FIXTURE(MissedWrites, "replica invariants: the first slice of a sync covers no write") {
  REQUIRE(begin_sync(*this));
  exchange(0, 2, 1);
  CHECK_FALSE(replica(2).vector().covers(replica(0).vector()));
}

TEST_CASE_FIXTURE(MissedWrites, "replica invariants: a server without the staged writes restarts") {
  write_all(1, "other");
  REQUIRE(begin_sync(*this));
  exchange(0, 2, 2);
  for (int round = 0; round < 200; ++round) {
    drop(0, 2);
    drop(2, 0);
    deliver_beat(*this, 1, 2);
    tick(2, 12);
    exchange(1, 2, 1);
  }
  CHECK(visible(2, "other") == kKeys);
  CHECK(visible(2) == 0);
}

TEST_CASE_FIXTURE(MissedWrites, "replica invariants: a write depends on a half-merged sync") {
  REQUIRE(begin_sync(*this));
  exchange(0, 2, 2 * kKeys);
  for (int step = 0; step < 5 && visible(2) == 0; ++step) tick(2);
  REQUIRE(visible(2) > 0);
  REQUIRE(visible(2) < kKeys);
  write(2, "later", "v");
  deliver(2, 1);
  CHECK_FALSE(value(1, "later"));
}

}  // namespace
}  // namespace capstan::ap::test
