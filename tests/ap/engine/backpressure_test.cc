// Replicas with a hung or full disk, or over their quota.
#include "ap/engine/backpressure.h"

#include <doctest/doctest.h>

#include <string>

#include "tests/ap/engine/engine_world.h"

namespace capstan::ap::test {

TEST_CASE("ap backpressure: a slow disk that makes progress is not stalled") {
  Backpressure pressure;
  pressure.appended(Backpressure::kCongestedBytes);
  CHECK(!pressure.congested());
  pressure.attached(1);
  CHECK(pressure.congested());
  for (int batch = 0; batch < 3; ++batch) {
    pressure.appended(1);
    for (int tick = 0; tick < 4 * kSecondTicks; ++tick) pressure.tick();
    CHECK(!pressure.overloaded());
    pressure.became_durable();
    pressure.completed();
    CHECK(!pressure.congested());
  }
}

TEST_CASE("ap backpressure: a hung disk gives unknown, then refusals, and recovers") {
  EngineWorld world(2);
  world.hold_disk(0, true);
  PutRequest put{"k", "v"};
  const auto pending = world.submit(0, put, "request");
  world.run(6 * kSecondTicks);
  CHECK(pending->value_or(Reply()).outcome == Outcome::kUnknown);
  CHECK(world.engine(0).stalled());
  CHECK(world.get(0, put, "request").outcome == Outcome::kUnknown);
  CHECK(world.put(0, "refused", "v").outcome == Outcome::kFailed);
  world.put(1, "remote", "v");
  world.run(kSecondTicks);
  CHECK(!world.read(0, "remote"));
  world.hold_disk(0, false);
  CHECK(world.run_until_equal(5 * kSecondTicks) >= 0);
  CHECK(world.get(0, put, "request").outcome == Outcome::kOk);
  CHECK(!world.read(1, "refused"));
}

TEST_CASE("ap backpressure: a late checkpoint delays writes and expiry, and is no hung disk") {
  EngineWorld world(1);
  world.hold_checkpoints(0, true);
  world.put(0, "expiring", "v");
  world.run_data(0, {"pexpire", "expiring", "22000"});
  world.run(20 * kSecondTicks);
  const std::string megabyte(std::size_t{1} << 20, 'v');
  std::size_t keys = 0;
  const auto write = [&] { return world.submit(0, PutRequest{std::to_string(keys++), megabyte}); };
  const auto write_and_wait = [&] {
    const auto reply = write();
    CHECK((!*reply || (*reply)->outcome == Outcome::kFailed));
    world.run(kSecondTicks);
    REQUIRE(reply->has_value());
    return **reply;
  };
  while (world.status(0).table_bytes < 8 * kCheckpointTableBytes) write();
  const Revision revision = world.status(0).revision;
  for (int second = 0; second < 10; ++second) {
    CHECK(write_and_wait().outcome == Outcome::kOk);
    CHECK(!world.engine(0).stalled());
  }
  CHECK(world.status(0).revision.value == revision.value + 10);

  Reply last;
  for (int second = 0; second < 32; ++second) last = write_and_wait();
  CHECK(last.reason == Reason::kOverloaded);
  CHECK(last.detail.contains("is overloaded"));
  CHECK(world.engine(0).stalled());
  const Revision before_expiry = world.status(0).revision;
  world.hold_checkpoints(0, false);
  world.run(2 * kSecondTicks);
  CHECK(world.status(0).revision > before_expiry);
  CHECK(world.put(0, "k", "v").outcome == Outcome::kOk);
}

TEST_CASE("ap backpressure: a hung disk accepts a bounded amount of replication") {
  EngineWorld world(2);
  world.hold_disk(0, true);
  const std::string megabyte(std::size_t{1} << 20, 'v');
  for (int write = 0; write < 100; ++write) {
    world.put(1, std::to_string(write % 10), megabyte);
    world.run(20);
  }
  CHECK(world.status(0).revision.value <= 36);
  world.hold_disk(0, false);
  CHECK(world.run_until_equal(10 * kSecondTicks) >= 0);
}

TEST_CASE("ap backpressure: deletes and expiry work on a full disk") {
  EngineWorld world(1);
  world.put(0, "k", "v");
  world.run_data(0, {"hset", "h", "a", "1"});
  world.run_data(0, {"sadd", "s", "a"});
  world.run_data(0, {"zadd", "z", "1", "a"});
  world.run_data(0, {"incr", "n"});
  world.put(0, "expiring", "v");
  LeaseGrantRequest grant;
  grant.id = 7;
  grant.ttl = 100;
  world.get(0, grant);
  world.full_disk(0, true);
  CHECK(world.put(0, "new", "v").reason == Reason::kNoSpace);
  CHECK(world.erase(0, "k").outcome == Outcome::kOk);
  CHECK(world.get(0, LeaseRevokeRequest{7}).outcome == Outcome::kOk);
  world.run_data(0, {"hdel", "h", "a"});
  world.run_data(0, {"srem", "s", "a"});
  world.run_data(0, {"zrem", "z", "a"});
  world.run_data(0, {"del", "n"});
  world.run_data(0, {"pexpire", "expiring", "100"});
  world.run(3 * kSecondTicks);
  CHECK(world.status(0).keys == 0);
  CHECK(world.status(0).table_bytes == 0);
}

TEST_CASE("ap backpressure: an exhausted WAL pauses replication in one direction") {
  EngineWorld world(2);
  world.cut({{0}, {1}});
  world.put(0, "local", "v");
  world.exhaust_wal(0, true);
  world.heal();
  world.put(1, "remote", "v");
  world.run(2 * kSecondTicks);
  CHECK(!world.read(0, "remote"));
  CHECK(world.read(1, "local") == "v");
  world.exhaust_wal(0, false);
  CHECK(world.run_until_equal(5 * kSecondTicks) >= 0);
}

TEST_CASE("ap backpressure: the quota refuses puts until deletes free space") {
  EngineWorld world(2);
  world.engine(0).set_quota(1'000'000);
  const std::string value(100'000, 'v');
  int stored = 0;
  while (stored < 20 && world.put(0, std::to_string(stored), value).outcome == Outcome::kOk) {
    ++stored;
  }
  CHECK(stored == 10);
  world.run(3 * kSecondTicks);
  CHECK(world.put(0, "k", "v").reason == Reason::kNoSpace);
  world.erase(1, "0", "5");
  world.run(3 * kSecondTicks);
  CHECK(world.put(0, "k", "v").outcome == Outcome::kOk);
}

}  // namespace capstan::ap::test
