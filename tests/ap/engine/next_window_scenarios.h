// A TTL that follows a tentative expiry keeps what its node holds, and nothing that has expired
// there (Moment::expired). So does a second grant of a lease's ID. Each scenario returns what went
// wrong, or nothing.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>

#include "tests/ap/engine/renewal_scenarios.h"

namespace capstan::ap::test {

// Node 2 misses a renewal of the key s and expires it. Node 0 overrules that expiry in time. Node 2
// still lacks the renewal when it sets a TTL after the renewed deadline.
struct NextWindowRun {
  enum class FirstToMerge : std::uint8_t { kRenewingNode, kExpiringNode, kBoth };

  std::string create = "rpush s a b", write = "rpush s c", read = "lrange s 0 -1";
  std::size_t creator = 0;
  FirstToMerge first = FirstToMerge::kRenewingNode;
  std::string ttl = "expire s 3600";

  // The model is one node that has only run `write`.
  std::string problem() const {
    EngineWorld world(3), model(1);
    world.run(20);
    redis(world, creator, create + "; expire s 1");
    world.run(50);
    world.cut({{0, 2}, {1}});
    world.exhaust_wal(2, true);
    redis(world, 0, "expire s 1");
    world.run(55);
    redis(world, 2, write);
    redis(model, 0, write);
    world.run(47);
    world.exhaust_wal(0, first != FirstToMerge::kRenewingNode);
    redis(world, 2, ttl);
    if (first == FirstToMerge::kBoth) world.exhaust_wal(0, false);
    world.exhaust_wal(2, first == FirstToMerge::kRenewingNode);
    world.run(50);
    for (const std::size_t node : {0UZ, 2UZ}) world.exhaust_wal(node, false);
    return expect_everywhere(world, read, redis(model, 0, read));
  }
};

// The element x survives an expiry on node 2, which later renews it. Meanwhile, node 1 expires x
// under a second TTL, and a short renewal on node 0 restores it.
inline std::string survivor_is_renewed_in_next_window() {
  EngineWorld world(4);
  world.run(20);
  world.crash(3);  // no mark becomes stable
  world.cut({{0, 1}, {2}});
  redis(world, 0, "sadd s old; pexpire s 100");
  redis(world, 2, "sadd s x");
  world.run(15);
  world.heal();
  world.run(3 * kSecondTicks);
  world.exhaust_wal(2, true);
  redis(world, 0, "pexpire s 300");
  world.run(10);
  world.exhaust_wal(1, true);
  redis(world, 0, "pexpire s 600");
  world.run(25);
  redis(world, 1, "sadd s y");
  world.run(37);
  if (redis(world, 2, "expire s 3600; smembers s") != "1; x") return "x has not survived";
  world.run(50);
  for (const std::size_t node : {1UZ, 2UZ}) world.exhaust_wal(node, false);
  world.start(3);
  return expect_everywhere(world, "sismember s x", "1");
}

inline void register_service(EngineWorld& world) {
  world.get(0, LeaseGrantRequest{.ttl = 2, .id = 7});
  world.get(0, PutRequest{.key = "k", .value = "v", .lease = 7});
  world.run(5);
}

// Whether node 0 reads `expected` in every tick while it keeps the lease alive.
inline bool service_stays(EngineWorld& world, int seconds, const std::string& expected) {
  for (int tick = 0; tick < seconds * kSecondTicks; ++tick, world.run(1)) {
    if (tick % 50 == 0) world.get(0, LeaseKeepAliveRequest{7});
    if (redis(world, 0, "get k") != expected) return false;
  }
  return true;
}

// Node 2 restarts during a partition, and grants the ID of a lease that looks expired there.
inline std::string restarted_node_grants_live_lease() {
  for (const int seconds_until_heal : {0, 1, 6}) {
    for (const Micros clock_error : {Micros{0}, 3600 * kSecond}) {
      EngineWorld world(3);
      register_service(world);
      world.crash(2);
      world.cut({{0, 1}, {2}});
      bool stays = service_stays(world, clock_error == 0 ? 3 : 0, "v");
      world.set_clock_error(2, clock_error);
      world.start(2);
      if (world.get(2, LeaseGrantRequest{.ttl = 2, .id = 7}).outcome == Outcome::kFailed) {
        return "the grant is refused";
      }
      stays &= service_stays(world, seconds_until_heal, "v");
      world.heal();
      if (!stays || !service_stays(world, 8, "v")) return "the key expires";
      world.get(0, LeaseRevokeRequest{7});
      if (redis(world, 0, "get k") != "nil") return "the key has left its lease";
    }
  }
  return "";
}

// As in etcd, a new lease has none of the keys of an expired lease with the same ID.
inline std::string expired_lease_is_granted_again() {
  for (const int ticks_after_deadline : {0, 20, 300}) {
    EngineWorld world(3);
    register_service(world);
    while (redis(world, 0, "get k") != "nil") world.run(1);
    world.run(ticks_after_deadline);
    world.get(0, LeaseGrantRequest{.ttl = 2, .id = 7});
    if (!service_stays(world, 6, "nil")) return "the expired key returns";
  }
  return "";
}

}  // namespace capstan::ap::test
