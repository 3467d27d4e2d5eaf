// One wrong clock. The expected results are those of the same commands with correct clocks.
#include <doctest/doctest.h>

#include <string>

#include "ap/replica/provisional_writes.h"
#include "ap/replica/replica_clock.h"
#include "core/util/clock_offsets.h"
#include "tests/ap/engine/engine_world.h"
#include "tests/support/copied_base.h"

namespace capstan::ap::test {
namespace {

constexpr Micros kThreeHours = 10'800 * kSecond;

std::int64_t integer_reply(EngineWorld& world, std::size_t node, std::vector<std::string> args) {
  return std::get<std::int64_t>(world.run_data(node, std::move(args)).value);
}

void restart_with_error(EngineWorld& world, Micros error) {
  world.crash(0);
  world.set_clock_error(0, error);
  world.start(0);
}

void heal_and_converge(EngineWorld& world) {
  world.heal();
  world.run(2 * kSecondTicks);
  REQUIRE(world.run_until_equal(5 * kSecondTicks) >= 0);
}

void write_expiring_keys(EngineWorld& world, const std::string& ttl) {
  world.run_data(1, {"hset", "h", "a", "1"});
  world.run_data(1, {"set", "n", "20"});
  world.run_data(1, {"incrby", "n", "30"});
  world.run_data(1, {"sadd", "s", "a"});
  for (const char* key : {"h", "n", "s"}) world.run_data(1, {"pexpire", key, ttl});
  world.put(1, "persistent", "v");
  world.run(30);
}

enum class ClockFault : std::uint8_t {
  kStep,
  kStart,
  kIsolatedStep,
  kIsolatedStart,
  kIsolatedStartThenStepBack,
  kIsolatedStartThenRestart,
  kIsolatedStartThenCheckpointAndRestart,
};

void check_clock_fault(std::size_t nodes, Micros error, ClockFault fault) {
  using enum ClockFault;
  EngineWorld world(nodes);
  write_expiring_keys(world, "3600000");
  if (fault >= kIsolatedStep) world.cut({{0}, {1, 2}});
  world.set_clock_error(0, error);
  if (fault != kStep && fault != kIsolatedStep) restart_with_error(world, error);
  world.run(fault == kIsolatedStep ? 11 * kSecondTicks : 20);
  world.cut({{0}, {1, 2}});
  world.run_data(0, {"hset", "h", "b", "2"});
  world.run_data(0, {"incr", "n"});
  world.run_data(0, {"persist", "s"});
  world.run_data(0, {"pexpire", "persistent", "3600000"});
  world.run_data(0, {"set", "own", "v", "px", "3600000"});
  world.put(0, "contested", "earlier");
  if (fault == kIsolatedStartThenStepBack) world.set_clock_error(0, 0);
  if (fault == kIsolatedStartThenCheckpointAndRestart) world.run(2 * kSecondTicks);
  if (fault >= kIsolatedStartThenRestart) restart_with_error(world, 0);
  world.run(kSecondTicks);
  world.put(1, "contested", "later");
  heal_and_converge(world);
  restart_with_error(world, 0);
  heal_and_converge(world);

  for (std::size_t node = 0; node < nodes; ++node) {
    CHECK(integer_reply(world, node, {"hlen", "h"}) == 2);
    CHECK(integer_reply(world, node, {"scard", "s"}) == 1);
    CHECK(world.read(node, "n") == "51");
    CHECK(world.read(node, "contested") == "later");
    for (const char* key : {"h", "n", "own", "persistent"}) {
      CHECK(integer_reply(world, node, {"pttl", key}) > 3'500'000);
    }
    CHECK(integer_reply(world, node, {"pttl", "h"}) < 3'600'000);
    CHECK(world.engine(node).fingerprint().clock.wall() <= world.true_time());
  }
  for (const std::size_t first : {0U, 1U}) {
    world.cut({{0}, {1, 2}});
    for (int i = 0; i < 5; ++i) world.put(first, "contested", "first");
    world.run(5);
    world.put(1 - first, "contested", "second");
    heal_and_converge(world);
    CHECK(world.read(first, "contested") == "second");
  }
}

}  // namespace

TEST_CASE("ap clocks: one wrong clock destroys nothing on other nodes") {
  for (const std::size_t nodes : {2U, 3U}) {
    for (const Micros error : {kThreeHours, -kThreeHours}) {
      for (int fault = 0; fault < 7; ++fault) {
        INFO(nodes, " nodes, error ", error, ", fault ", fault);
        check_clock_fault(nodes, error, static_cast<ClockFault>(fault));
      }
    }
  }
}

TEST_CASE("ap clocks: writes after an isolated start get their true time and TTL") {
  for (const Micros error : {kThreeHours, -kThreeHours, 4 * kSecond}) {
    CAPTURE(error);
    EngineWorld world(3);
    world.cut({{0}, {1, 2}});
    restart_with_error(world, error);
    world.put(1, "a", "earlier");
    world.run(10);
    world.put(0, "a", "later");
    world.put(0, "b", "earlier");
    world.run_data(0, {"set", "ttl", "v", "px", "60000"});
    world.run(10);
    world.put(1, "b", "later");
    world.run(6 * kSecondTicks);
    heal_and_converge(world);
    CHECK(world.read(2, "a") == "later");
    CHECK(world.read(2, "b") == "later");
    CHECK(integer_reply(world, 2, {"pttl", "ttl"}) > 45'000);
  }
}

TEST_CASE("ap clocks: a key that did expire during the downtime keeps only the new writes") {
  EngineWorld world(3);
  write_expiring_keys(world, "3000");
  world.crash(0);
  world.run(4 * kSecondTicks);
  world.cut({{0}, {1, 2}});
  world.start(0);
  CHECK(!world.read(0, "n"));
  CHECK(integer_reply(world, 0, {"pexpire", "s", "60000"}) == 0);
  world.run_data(0, {"hset", "h", "b", "2"});
  world.run_data(0, {"incr", "n"});
  world.run_data(0, {"set", "own", "7", "px", "100"});
  world.run(20);
  CHECK(integer_reply(world, 0, {"incr", "own"}) == 1);
  restart_with_error(world, 0);
  heal_and_converge(world);
  world.run(7 * kSecondTicks);
  CHECK(world.read(1, "n") == "1");
  CHECK(integer_reply(world, 1, {"hexists", "h", "a"}) == 0);
  CHECK(integer_reply(world, 1, {"hexists", "h", "b"}) == 1);
  CHECK(!world.engine(1).expires());
}

TEST_CASE("ap clocks: a copy with uncorrected timestamps converges") {
  EngineWorld world(3);
  world.cut({{0}, {1, 2}});
  restart_with_error(world, kThreeHours);
  world.put(0, "k", "old");
  const EngineWorld::Backup copy = world.back_up(0);
  heal_and_converge(world);
  world.put(1, "k", "new");
  world.crash(0);
  world.restore(0, copy);
  restart_with_error(world, 0);
  heal_and_converge(world);
  CHECK(world.read(0, "k") == "new");
}

TEST_CASE("ap clocks: a joining node gets no copy of provisional writes") {
  EngineWorld world(3);
  world.cut({{0}, {1, 2}});
  restart_with_error(world, kThreeHours);
  world.put(0, "k", "v");
  world.run(3 * kSecondTicks);  // a checkpoint
  CHECK(!capstan::test::copied_base(world.base(0)));
  heal_and_converge(world);
  world.put(0, "k", "w");
  world.run(3 * kSecondTicks);
  CHECK(capstan::test::copied_base(world.base(0)));
}

TEST_CASE("ap clocks: the estimator and the replica's time follow the majority") {
  using Verdict = ClockOffsets::Verdict;
  constexpr Micros kTrue = 100 * kThreeHours;
  ClockOffsets offsets;
  ReplicaClock clock(&offsets, kTrue - 60 * kSecond);
  const Now fast{0, kTrue + kThreeHours};
  CHECK(offsets.assess(fast).verdict == Verdict::kUnmeasured);
  CHECK(clock.read(fast).earliest == kTrue - 60 * kSecond);
  offsets.record({1}, -kThreeHours, fast);
  CHECK(offsets.assess(fast).verdict == Verdict::kDisputed);
  CHECK(clock.read(fast).now == kTrue);
  CHECK(clock.read(fast).latest == fast.wall);
  offsets.record({2}, -kThreeHours, fast);
  CHECK(offsets.assess(fast).verdict == Verdict::kOutvoted);
  CHECK(clock.read(fast).latest == kTrue);
  CHECK(offsets.assess({kSecond, kTrue + kSecond}).verdict == Verdict::kAgreed);
  const Now later{60 * kSecond, 0};
  CHECK(!offsets.estimate({1}, later));
  CHECK(clock.read(later).now == kTrue + 60 * kSecond);
  offsets.record({1}, 3 * kSecond, later, 2 * kSecond);
  CHECK(!offsets.exceeds({1}, later));
}

TEST_CASE("ap clocks: the times of provisional writes take bounded memory") {
  ProvisionalWrites writes;
  constexpr std::uint64_t kWrites = 200'000;
  for (std::uint64_t n = 1; n <= kWrites; ++n) {
    const Micros time = static_cast<Micros>(n) * kTick;
    writes.add({{{1}, 1}, {n}}, {}, {time, time, time, time});
  }
  CHECK(writes.times().size() <= 65'536);
  for (std::uint64_t n = 1; n <= kWrites; n += 9'973) {
    CHECK(static_cast<Micros>(n) * kTick - writes.time_of({n}).monotonic < writes.resolution());
  }
}

}  // namespace capstan::ap::test
