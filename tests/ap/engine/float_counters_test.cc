// Float counters, and integer counters beyond 64 bits. conflict_rules.md has the pairwise rules.
#include <doctest/doctest.h>

#include <cstddef>
#include <cstdint>
#include <cstdlib>
#include <iterator>
#include <string>

#include "ap/wire/packed.h"
#include "datatypes/data_elements.h"
#include "datatypes/data_float.h"
#include "tests/ap/engine/redis_text.h"

namespace capstan::ap::test {
namespace {

std::string draw_float(Rng& rng) {
  const char* const floats[] = {"1",    "-2",    "5.0",    "0.1",   "-0.3",   "1000.1", "1e-20",
                                "1e18", "-1e18", "3.3e-7", "1e300", "-1e300", "5e-324", "0x1.8p1"};
  return floats[rng.below(std::size(floats))];
}

void heal_until_equal(EngineWorld& world) {
  world.heal();
  REQUIRE(world.run_until_equal(10 * kSecondTicks) >= 0);
}

}  // namespace

TEST_CASE("float counters: increments that saw each other round as on one server") {
  Rng rng{1};
  EngineWorld world(3);
  std::string text = "0";
  double score = 0;
  for (int step = 0; step < 600; ++step) {
    CAPTURE(step);
    const std::size_t node = rng.below(3);
    const std::string by = draw_float(rng);
    const std::uint64_t kind = rng.below(12);
    if (kind == 0) {
      redis(world, node, std::string("SET k ").append(by).append("; ZADD z ").append(by) + " m");
      text = by;
      score = std::strtod(by.c_str(), nullptr);
    } else if (kind == 1) {
      redis(world, node, "DEL k z");
      REQUIRE(world.run_until_equal(kSecondTicks) >= 0);
      text = "0";
      score = 0;
      continue;
    } else if (const auto whole = data::integer(text); kind == 2 && whole) {
      text = std::to_string(*whole - 1);
      REQUIRE(redis(world, node, "DECR k") == text);
      REQUIRE(redis(world, node, "ZINCRBY z 0 m") == score_text(score));
    } else {
      text = data::float_sum(text, by).value();
      if (text == "-0") text = "0";
      score += std::strtod(by.c_str(), nullptr);
      REQUIRE(redis(world, node, "INCRBYFLOAT k " + by) == text);
      REQUIRE(redis(world, node, "ZINCRBY z " + by + " m") == score_text(score));
    }
    REQUIRE(world.run_until_equal(kSecondTicks) >= 0);
    REQUIRE(redis(world, rng.below(3), "GET k; ZRANGE z 0 -1 WITHSCORES") ==
            text + "; m " + score_text(score));
  }
}

TEST_CASE("float counters: all replicas hold the same bytes after partitions and restarts") {
  for (std::uint64_t seed = 1; seed <= 10; ++seed) {
    CAPTURE(seed);
    Rng rng{seed};
    EngineWorld world(3);
    double sum = 0;  // of eighths, which no step rounds
    for (int step = 0; step < 60; ++step) {
      const std::size_t node = rng.below(3);
      const std::uint64_t event = rng.below(12);
      if (event == 0) world.cut({{node}, {(node + 1) % 3, (node + 2) % 3}});
      if (event == 1) world.heal();
      if (event == 2) {
        world.crash(node);
        world.start(node);
      }
      world.run(static_cast<int>(rng.below(10)));
      const double eighths = (static_cast<double>(rng.below(41)) - 20) / 8;
      sum += eighths;
      redis(world, node, "INCRBYFLOAT k " + score_text(eighths));
      redis(world, node, "HINCRBYFLOAT h f " + score_text(eighths));
      redis(world, node, "ZINCRBY z " + score_text(eighths) + " m");
      redis(world, node, "INCRBYFLOAT rounded " + draw_float(rng));
      redis(world, node, "ZINCRBY scores " + draw_float(rng) + " m");
    }
    heal_until_equal(world);
    const std::string rounded = "GET rounded; ZRANGE scores 0 -1 WITHSCORES";
    for (std::size_t node = 0; node < 3; ++node) {
      for (const char* read : {"GET k", "HGET h f", "ZSCORE z m"}) {
        CHECK(redis(world, node, read) == score_text(sum));
      }
      CHECK(redis(world, node, rounded) == redis(world, 0, rounded));
      CHECK(world.status(node).conflicts == 0);
    }
  }
}

TEST_CASE("float counters: a merged score is the exact sum, rounded once") {
  EngineWorld world(3);
  world.cut({{0}, {1}, {2}});
  redis(world, 0, "ZINCRBY z 1e300 a; ZINCRBY z 0.1 b");
  redis(world, 1, "ZINCRBY z 0.1 a; ZINCRBY z 0.2 b");
  redis(world, 2, "ZINCRBY z -1e300 a; ZINCRBY z 0.3 b");
  heal_until_equal(world);
  // Python's math.fsum() gives these sums. Adding from the left gives 0 and 0.6000000000000001.
  for (std::size_t node = 0; node < 3; ++node) {
    CHECK(redis(world, node, "ZRANGE z 0 -1 WITHSCORES") ==
          "a 0.10000000000000001 b 0.59999999999999998");
  }
  CHECK(redis(world, 1, "ZINCRBY z 1 b; ZSCORE z b") == "1.6000000000000001; 1.6000000000000001");
}

TEST_CASE("float counters: a sum beyond long double is exact and refuses increments") {
  EngineWorld world(2);
  world.cut({{0}, {1}});
  const std::string half = redis(world, 0, "INCRBYFLOAT k 1e4932");
  redis(world, 1, "INCRBYFLOAT k 1e4932");
  heal_until_equal(world);
  CHECK(redis(world, 1, "GET k") ==
        (Amount::parse(half).value() + Amount::parse(half).value()).text());
  CHECK(redis(world, 1, "INCRBYFLOAT k -1") == "ERR increment would produce NaN or Infinity");
  CHECK(redis(world, 1, "SET k 1; INCRBYFLOAT k 0.5") == "OK; 1.5");
}

TEST_CASE("float counters: cluster version 1 writes fractions as registers") {
  EngineWorld world(2);
  world.cluster_version = ClusterVersion::k1;
  world.on_send = [&](std::size_t, const Message& message) {
    const auto* sent = std::get_if<Delta>(&message.body);
    if (sent == nullptr || world.cluster_version != ClusterVersion::k1) return;
    const Delta delta = sent->packed ? unpack_delta(sent->packed).value() : *sent;
    for (const Update& update : delta.updates)
      CHECK((update.counter.is_narrow() && !update.lost_to));
  };
  redis(world, 0, "ZADD z 0.1 m; ZINCRBY z 1 m; INCRBYFLOAT k 0.5; INCRBY n 9223372036854775807");
  heal_until_equal(world);
  redis(world, 1, "DECRBY n 9223372036854775807");
  heal_until_equal(world);
  CHECK(redis(world, 0, "INCRBY n 5; GET n") == "5; 5");
  for (const ClusterVersion version : {ClusterVersion::k1, ClusterVersion::k2}) {
    heal_until_equal(world);
    world.cluster_version = version;
    world.cut({{0}, {1}});
    for (const std::size_t node : {0U, 1U}) redis(world, node, "INCRBYFLOAT k 0.25; ZINCRBY z 1 m");
    redis(world, 0, "RW.REM s x");
    redis(world, 1, "RW.ADD s x");
    heal_until_equal(world);
    world.run(5 * kSecondTicks);
    CHECK(
        redis(world, 1, "GET k; ZSCORE z m") ==
        (version == ClusterVersion::k1 ? "0.75; 3.1000000000000001" : "1.25; 5.0999999999999996"));
  }
}

TEST_CASE("counters: an increment that returns a merged sum to 64 bits succeeds") {
  for (const ClusterVersion version : {ClusterVersion::k1, ClusterVersion::k2}) {
    EngineWorld world(2);
    world.cluster_version = version;
    world.cut({{0}, {1}});
    for (const std::size_t node : {0U, 1U}) {
      redis(world, node, "INCRBY k 9000000000000000000; HINCRBY h f -9000000000000000000");
    }
    heal_until_equal(world);
    CHECK(redis(world, 0, "DECR k") == "ERR increment or decrement would overflow");
    CHECK(redis(world, 0, "DECRBY k 9000000000000000001") == "8999999999999999999");
    CHECK(redis(world, 0, "HINCRBY h f 9000000000000000001") == "-8999999999999999999");
    heal_until_equal(world);
    CHECK(redis(world, 1, "INCR k; HGET h f") == "9000000000000000000; -8999999999999999999");

    // As in Redis, a large value that a client wrote is no integer.
    redis(world, 0, "SET a 9223372036854775808; INCRBYFLOAT b 9223372036854775808");
    CHECK(redis(world, 0, "DECR a") == "ERR value is not an integer or out of range");
    CHECK(redis(world, 0, "DECR b") == "ERR value is not an integer or out of range");
  }
}

}  // namespace capstan::ap::test
