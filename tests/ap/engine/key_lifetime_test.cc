// Deletion, expiry and replacement of whole keys, and transactions that AP mode refuses.
#include <doctest/doctest.h>

#include <cstddef>
#include <memory>
#include <optional>
#include <string>
#include <utility>

#include "ap/legacy/reclaimer.h"
#include "ap/replica/moment.h"
#include "ap/wire/packed.h"
#include "core/api/reply_gate.h"
#include "datatypes/expiry.h"
#include "tests/ap/engine/redis_text.h"

namespace capstan::ap::test {
namespace {

constexpr int kLargeSet = 3 * legacy::Reclaimer::kRowsPerIteration;

struct OpenConnection final : ReplyGate {
  State admit_reply() override { return State::kOpen; }
  void add_output(std::ptrdiff_t) override {}
};

std::shared_ptr<std::optional<Reply>> send_on(EngineWorld& world,
                                              const std::shared_ptr<ReplyGate>& connection,
                                              const std::string& commands, Micros timeout = 0) {
  Request request;
  request.body = redis_txn(commands);
  request.caller.gate = connection;
  request.timeout = timeout;
  return world.submit_request(0, std::move(request));
}

std::uint64_t writes_of(EngineWorld& world, std::size_t node) {
  const Engine::Fingerprint state = world.engine(node).fingerprint();
  return state.vector.of(state.actor).value;
}

}  // namespace

TEST_CASE("ap transactions: a command that AP mode refuses leaves the others unapplied") {
  EngineWorld world(2);
  world.run(kSecondTicks);
  redis(world, 0, "flag.enable flag");
  redis(world, 1, "bounded.add stock 10");
  world.run(10);
  for (const char* refused : {"pexpire k 60000 nx", "set other v nx", "hsetnx h f v", "copy k c",
                              "zadd z gt 1 m", "rename flag other", "bounded.take stock 1"}) {
    CAPTURE(refused);
    const std::uint64_t before = writes_of(world, 0);
    const Reply reply = world.get(0, redis_txn(std::string("incr k; ") + refused));
    CHECK(reply.outcome == Outcome::kFailed);
    CHECK(writes_of(world, 0) == before);
  }
  world.run(kSecondTicks);
  CHECK(redis(world, 0, "incr k; bounded.take stock 1") == "1; 9");
  // As in Redis, an ordinary error does not undo the other commands.
  CHECK(redis(world, 0, "incr k; sadd k m").starts_with("2; WRONGTYPE"));
}

TEST_CASE("ap keys: a put replaces a collection and its TTL") {
  EngineWorld world(1);
  redis(world, 0, "hset k f v; expire k 100");
  world.put(0, "k", "text");
  CHECK(redis(world, 0, "get k; pttl k") == "text; -1");
  world.erase(0, "k");
  CHECK(redis(world, 0, "exists k") == "0");
}

TEST_CASE("ap keys: a write waits for the removal of a large key, in order with its connection") {
  for (const char* removal : {"del.some k", "del k k", "pexpire k 0", "pexpire k 10"}) {
    CAPTURE(removal);
    EngineWorld world(2);
    fill_set(world, 0, "k", kLargeSet);
    world.run(20);
    world.cut({{0}, {1}});
    const auto connection = std::make_shared<OpenConnection>();
    const std::uint64_t before = writes_of(world, 0);
    CHECK(reply_text(**send_on(world, connection, removal)) == "1");
    CHECK(writes_of(world, 0) == before + 1);
    if (std::string(removal).ends_with("10")) {
      world.run(2);
    } else {
      CHECK(world.status(0).keys == 0);
    }
    CHECK(redis(world, 0, "exists k; scard k") == "0; 0");

    const auto write = send_on(world, connection, "sadd k new");
    CHECK(writes_of(world, 0) - before < kLargeSet);
    const auto read = send_on(world, connection, "smembers k; pttl k");
    world.run(10);
    REQUIRE((*write && *read));
    CHECK(reply_text(**write) == "1");
    CHECK(reply_text(**read) == "new; -1");
    world.heal();
    world.run(2 * kSecondTicks);
    CHECK(redis(world, 1, "smembers k") == "new");
  }
}

TEST_CASE("ap keys: each iteration removes a bounded number of rows and tombstones" *
          doctest::test_suite("rows")) {
  constexpr int kMembers = 12 * legacy::Reclaimer::kRowsPerIteration;
  EngineWorld world(2);
  fill_set(world, 0, "k", kMembers);
  world.run(20);
  world.cut({{0}, {1}});  // the tombstones pile up
  redis(world, 0, "del k");
  for (int tick = 0; tick < 30; ++tick) {
    const std::uint64_t before = writes_of(world, 0);
    world.run(1);
    CHECK(writes_of(world, 0) - before <= legacy::Reclaimer::kRowsPerIteration + 1);
  }
  std::uint64_t tombstones = world.status(0).tombstones;
  CHECK(tombstones >= kMembers);
  world.heal();
  for (int tick = 0; tick < 5 * kSecondTicks && tombstones > 0; ++tick) {
    world.run(1);
    CHECK(std::exchange(tombstones, world.status(0).tombstones) <=
          world.status(0).tombstones + 2048);
  }
  CHECK(tombstones == 0);
}

TEST_CASE("ap keys: a write that waits beyond its timeout is refused and not applied" *
          doctest::test_suite("rows")) {
  EngineWorld world(1);
  fill_set(world, 0, "k", 3 * kLargeSet);
  redis(world, 0, "del k");
  const auto write = send_on(world, nullptr, "sadd k new", kMillisecond);
  CHECK(redis(world, 0, "incr other") == "1");
  world.run(kSecondTicks);
  CHECK((*write)->reason == Reason::kOverloaded);
  CHECK(redis(world, 0, "exists k") == "0");
}

TEST_CASE("ap keys: a transaction can delete a large key and write it again") {
  EngineWorld world(1);
  fill_set(world, 0, "k", 1000);
  CHECK(redis(world, 0, "del k; exists k; hset k f v; hlen k") == "1; 0; 1; 1");
  world.run(10);
  CHECK(redis(world, 0, "hgetall k; pttl k") == "f v; -1");
}

TEST_CASE("ap keys: a large DEL survives the loss of its node and keeps concurrent additions") {
  for (const bool restarts : {true, false}) {
    CAPTURE(restarts);
    EngineWorld world(3);
    fill_set(world, 0, "k", kLargeSet);
    world.run(20);
    world.cut({{0, 1}, {2}});
    redis(world, 2, "sadd k concurrent m7");
    CHECK(redis(world, 0, "del k") == "1");
    world.run(1);
    world.crash(0);
    if (restarts) {
      world.start(0);
      CHECK(redis(world, 0, "scard k") == "0");
    }
    world.run(1);
    CHECK(redis(world, 1, "scard k") == "0");
    world.heal();
    world.run(4 * kSecondTicks);
    for (std::size_t node = restarts ? 0 : 1; node < 3; ++node) {
      CHECK(redis(world, node, "smembers k; pttl k") == "concurrent m7; -1");
      CHECK(world.status(node).conflicts == 0);
    }
  }
}

TEST_CASE("ap expiry: in a connected cluster, an increment concurrent with the TTL expires") {
  for (const int ticks_before_increment : {0, 9}) {
    EngineWorld world(3);
    redis(world, 0, "incr k; pexpire k 100");
    world.run(ticks_before_increment);
    redis(world, 1, "incrby k 10");
    world.run(10 - ticks_before_increment);
    CHECK(redis(world, 2, "get k") == "nil");
    world.run(2 * kSecondTicks);
    for (std::size_t node = 0; node < 3; ++node) CHECK(world.status(node).keys == 0);
  }
}

TEST_CASE("ap expiry: a write that survives a TTL stays visible to its writer during the heal") {
  EngineWorld world(3);
  world.cut({{0}, {1, 2}});
  redis(world, 0, "sadd k a; expire k 1");
  world.run(2 * kSecondTicks);
  redis(world, 1, "sadd k b");
  world.crash(0);
  world.start(0);
  world.heal();
  for (int tick = 0; tick < 2 * kSecondTicks; ++tick) {
    world.run(1);
    REQUIRE(redis(world, 1, "smembers k") == "b");
  }
  CHECK(redis(world, 0, "smembers k") == "b");
}

TEST_CASE("ap expiry: cluster version 1 writes only the expiry format of release 0.1.0" *
          doctest::test_suite("rows")) {
  EngineWorld world(2);
  world.cluster_version = ClusterVersion::k1;
  int rows = 0;
  const auto check_rows = [&](std::size_t node) {
    for (const auto& [name, bytes] :
         world.base(node).contents().live[static_cast<std::size_t>(Space::kCell)]) {
      if (!is_expiry(name)) continue;
      for (const Moment& time : moments_of(decode_cell(bytes).siblings)) {
        ++rows;
        CHECK((time.open() && !time.seen && !time.origin));
      }
    }
  };
  world.cut({{0}, {1}});
  fill_set(world, 0, "large", 1000);
  redis(world, 0, "sadd k a; expire k 1; set s 1 ex 100; append s 2");
  const std::uint64_t before = writes_of(world, 0);
  redis(world, 0, "del large");
  CHECK(writes_of(world, 0) == before + 1000);
  world.run(2 * kSecondTicks);
  check_rows(0);
  redis(world, 1, "sadd k b");
  world.heal();
  world.run(2 * kSecondTicks);
  check_rows(1);
  CHECK(rows > 0);
  CHECK(writes_of(world, 1) == 1);
}

}  // namespace capstan::ap::test
