// Keys that end by themselves on AP nodes (datatypes/expiry.h, ap/engine/requests.cc).
#include <doctest/doctest.h>

#include <set>
#include <string>
#include <utility>
#include <vector>

#include "datatypes/expiry.h"
#include "tests/ap/engine/engine_world.h"

namespace capstan::ap::test {
namespace {

std::int64_t number(const DataResult& result) { return std::get<std::int64_t>(result.value); }

}  // namespace

TEST_CASE("ap expiry: a key is there until its moment, on every node, and then leaves nothing") {
  EngineWorld world(3);
  world.run_data(0, {"set", "k", "v", "px", "1000"});
  world.run_data(0, {"sadd", "s", "a", "b"});
  CHECK(number(world.run_data(0, {"pexpire", "s", "1000"})) == 1);
  world.run(kSecondTicks / 2);
  CHECK(world.read(2, "k") == "v");
  const std::int64_t left = number(world.run_data(2, {"pttl", "k"}));
  CHECK(left > 400);
  CHECK(left <= 500);
  world.run(kSecondTicks / 2 + 1);
  for (std::size_t node = 0; node < 3; ++node) {
    CHECK(!world.read(node, "k"));
    CHECK(number(world.run_data(node, {"scard", "s"})) == 0);
    CHECK(number(world.run_data(node, {"pttl", "s"})) == -2);
  }
  world.run(5 * kSecondTicks);
  for (std::size_t node = 0; node < 3; ++node) CHECK(world.status(node).keys == 0);
  const auto books = std::get<BooksResult>(world.get(0, BooksRequest{}).body);
  CHECK(std::set(books.expired.begin(), books.expired.end()).contains("n1:1:2"));
}

TEST_CASE("ap expiry: the longest life that either side of a cut gave wins") {
  EngineWorld world(3);
  world.run_data(0, {"set", "longer", "v", "px", "1000"});
  world.run_data(0, {"set", "for ever", "v", "px", "1000"});
  world.run_data(0, {"set", "shorter", "v", "px", "1000"});
  world.run(20);
  world.cut({{0}, {1, 2}});
  world.run(50);
  world.run_data(1, {"pexpire", "longer", "60000"});
  world.run_data(1, {"persist", "for ever"});
  world.run_data(0, {"pexpire", "for ever", "2000"});
  world.run_data(1, {"pexpire", "shorter", "300"});
  world.run(5 * kSecondTicks);
  for (const char* key : {"longer", "for ever", "shorter"}) CHECK(!world.read(0, key));
  CHECK(world.read(1, "longer") == "v");
  world.heal();
  CHECK(world.run_until_equal(2 * kSecondTicks) >= 0);
  world.run(10 * kSecondTicks);
  for (std::size_t node = 0; node < 3; ++node) {
    CHECK(world.read(node, "longer") == "v");
    CHECK(world.read(node, "for ever") == "v");
    CHECK(!world.read(node, "shorter"));
    CHECK(number(world.run_data(node, {"pttl", "for ever"})) == -1);
    CHECK(world.status(node).keys == 2);
  }
}

TEST_CASE("ap expiry: what is written after the end begins anew") {
  EngineWorld world(3);
  world.run_data(0, {"set", "k", "5", "px", "500"});
  world.run_data(0, {"set", "n", "5", "px", "500"});
  world.run_data(0, {"sadd", "s", "a"});
  world.run_data(0, {"pexpire", "s", "500"});
  world.run(10);
  world.cut({{0}, {1, 2}});
  world.run(kSecondTicks);
  // On the side that never hears that the others end it too.
  CHECK(std::get<std::int64_t>(world.run_data(0, {"incr", "n"}).value) == 1);
  world.run_data(0, {"sadd", "s", "b"});
  world.put(1, "k", "new");
  world.heal();
  CHECK(world.run_until_equal(2 * kSecondTicks) >= 0);
  world.run(5 * kSecondTicks);
  for (std::size_t node = 0; node < 3; ++node) {
    CHECK(world.read(node, "k") == "new");
    CHECK(world.read(node, "n") == "1");
    CHECK(number(world.run_data(node, {"scard", "s"})) == 1);
    CHECK(number(world.run_data(node, {"pttl", "s"})) == -1);
  }
}

TEST_CASE("ap expiry: a plain write and a delete take the moment away") {
  EngineWorld world(3);
  world.run_data(0, {"set", "k", "v", "px", "1000"});
  world.run_data(0, {"set", "gone", "v", "px", "1000"});
  world.put(1, "k", "w");  // unaware of it
  world.run(10);
  world.erase(1, "gone");
  world.run_data(1, {"incr", "gone"});
  world.run(5 * kSecondTicks);
  CHECK(world.read(0, "k") == "w");
  CHECK(world.read(0, "gone") == "1");
}

// What a keyspace gives that returns to the log.
TEST_CASE("ap expiry: a moment is told of while it counts, and a lease in its place") {
  EngineWorld world(3);
  const auto told = [&](const std::string& key) {
    std::string value = "nothing";
    world.engine(0).find_row(expiry_name(key), [&](const Engine::Row& row) {
      value = row.in_the_way.empty() ? row.value : row.in_the_way;
    });
    return value;
  };
  for (const char* key : {"k", "stays", "anew"}) {
    world.run_data(0, {"set", key, "v", "px", "60000"});
  }
  CHECK(std::stoll(told("k")) > 60'000);
  world.run_data(0, {"persist", "stays"});
  CHECK(told("stays") == "nothing");
  world.put(0, "anew", "w");
  CHECK(told("anew") == "nothing");
  world.put(0, "apart", "v");
  world.run(10);
  world.cut({{0}, {1, 2}});
  CHECK(number(world.run_data(0, {"pexpire", "apart", "60000"})) == 1);
  world.put(1, "apart", "w");  // unaware of it
  world.engine(0).note_changes(true);
  CHECK(told("apart") != "nothing");
  world.heal();
  CHECK(world.run_until_equal(2 * kSecondTicks) >= 0);
  CHECK(told("apart") == "nothing");
  CHECK(world.engine(0).take_changed().contains(expiry_name("apart")));
  const Reply granted = world.get(0, LeaseGrantRequest{.ttl = 60});
  world.get(0, PutRequest{
                   .key = "k", .value = "v", .lease = std::get<LeaseGrantResult>(granted.body).id});
  CHECK(told("k").starts_with("leases exist"));
  world.run_data(0, {"rw.rem", "shut", "x"});
  world.cluster_version = ClusterVersion::k2;
  std::set<std::string_view> reasons;
  world.engine(0).each_row({}, {}, [&](const Engine::Row& row) {
    reasons.insert(row.in_the_way);
    return true;
  });
  CHECK(reasons.contains("a deletion has not reached every replica yet"));
}

}  // namespace capstan::ap::test
