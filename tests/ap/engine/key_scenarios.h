// Directed histories of engines that store whole keys. Each returns its first wrong read.
#pragma once

#include <doctest/doctest.h>

#include <cstddef>
#include <string>

#include "tests/ap/engine/redis_text.h"
#include "tests/ap/engine/renewal_scenarios.h"

namespace capstan::ap::test {

// A delete changes only the head of a sorted set that is large enough for a score tree.
inline std::string delete_spares_part_of_sorted_set() {
  EngineWorld world(3);
  for (int i = 0; i < 100; ++i) {
    redis(world, 0, "zadd z " + std::to_string(2 * i) + " old" + std::to_string(i));
  }
  world.run(kSecondTicks);
  world.cut({{0}, {1, 2}});
  redis(world, 0, "del z");
  for (int i = 0; i < 200; ++i) {
    redis(world, 1, "zadd z " + std::to_string(2 * i + 1) + " new" + std::to_string(i));
  }
  return expect_everywhere(world, "zcard z; zrange z 0 1; zrank z new150; zcount z 0 10",
                           "200; new0 new1; 150; 5");
}

// One batch has an increment and then a renewal. The receivers expire the increment on arrival.
inline std::string renewal_follows_expiry_in_batch() {
  EngineWorld world(3);
  world.cut({{0, 1}, {2}});  // the expiries stay tentative
  redis(world, 0, "hincrby h f 10; pexpire h 15");
  world.run(3);
  redis(world, 0, "hset h g 1; pexpire h 15");
  world.run(1);
  redis(world, 0, "hincrby h f 1; pexpire h 3600000");
  return expect_everywhere(world, "hget h f", "1");
}

// The command removes the only element and adds another. It is larger than a slice.
inline std::string split_command_empties_key() {
  EngineWorld world(3);
  world.sync_slice_bytes = 1;
  world.start(0);
  world.run(kSecondTicks);
  redis(world, 0, "flag.enable f; expire f 3600; flag.disable f");
  return redis(world, 0, "pttl f") == "-1" ? "the TTL is gone" : "";
}

// More keys are renewed than one sweep reads. They precede an expired key in the schedule.
inline std::string expiry_follows_renewed_keys() {
  constexpr std::size_t kRenewed = 600;
  EngineWorld world(3);
  for (std::size_t i = 0; i < kRenewed; ++i) {
    redis(world, 0, "set k" + std::to_string(i) + " v ex 2");
    redis(world, 0, "expire k" + std::to_string(i) + " 3600");
  }
  redis(world, 0, "set last v ex 3");
  world.run(5 * kSecondTicks);
  return world.status(1).keys == kRenewed ? "" : "the expired key is still stored";
}

// Node 0 moves its change index to the table. Only the first of its two writes becomes
// stable before node 1 asks for the second.
inline std::string absent_member_reads_stored_changes(bool restarts) {
  EngineWorld world(3);
  world.change_index_bytes = 0;
  world.stop(0);
  world.start(0);
  world.run(kSecondTicks);
  world.cut({{0, 1}, {2}});
  redis(world, 0, "set first v");
  world.run(kSecondTicks);
  world.cut({{0}, {1, 2}});
  redis(world, 0, "set second v");
  world.run(kSecondTicks);
  world.cut({{0, 2}, {1}});
  world.run(2 * kSecondTicks);
  world.crash(2);
  if (restarts) world.stop(0);
  if (restarts) world.start(0);
  world.heal();
  world.run(kSecondTicks);
  return redis(world, 1, "get second") == "v" ? "" : "the sync has omitted a write";
}

// The index of node 2 has no room for the keys of a sync. Its clients must still see the sync at
// once.
inline std::string reads_follow_large_sync() {
  constexpr int kKeys = 200;
  EngineWorld world(3);
  world.change_index_bytes = 0;
  world.sync_slice_bytes = 1;
  for (std::size_t node = 0; node < 3; ++node) {
    world.stop(node);
    world.start(node);
  }
  world.run(kSecondTicks);
  world.cut({{0, 1}, {2}});
  std::string all = "exists";
  for (int key = 0; key < kKeys; ++key) {
    redis(world, 0, "set k" + std::to_string(key) + " v");
    all += " k" + std::to_string(key);
  }
  world.run(kSecondTicks);
  world.heal();
  for (int tick = 0; tick < 30 * kSecondTicks; ++tick, world.run(1)) {
    const std::string found = redis(world, 2, all);
    if (found != "0") return found == std::to_string(kKeys) ? "" : "a read shows a part of a sync";
  }
  return "the sync has not ended";
}

// Node 0 learns of an attached key after its last keep-alive, and extends it. Node 1 then expires
// the lease.
inline std::string keep_alive_follows_extended_key() {
  EngineWorld world(3);
  world.get(0, LeaseGrantRequest{.ttl = 6, .id = 7});
  world.run(20);
  world.cut({{0}, {1, 2}});
  world.get(1, PutRequest{.key = "k", .value = "v", .lease = 7});
  world.run(4 * kSecondTicks);
  world.get(0, LeaseKeepAliveRequest{7});
  world.heal();
  world.cut({{0, 2}, {1}});
  world.run(4 * kSecondTicks);
  world.heal();
  world.run(kSecondTicks);
  if (redis(world, 0, "get k") != "v") return "the key has not followed its lease";
  world.get(0, LeaseKeepAliveRequest{7});
  world.run(3 * kSecondTicks);
  return redis(world, 1, "get k") == "v" ? "" : "the keep-alive has missed the key";
}

// An increment of node 0 reaches node 1 just after the deadline of a concurrent TTL. Node 1
// therefore writes the expiry during the merge. It then crashes after each record of its WAL.
inline std::string crash_follows_expiry_in_merge() {
  for (std::size_t kept = 0;; ++kept) {
    EngineWorld world(3);
    redis(world, 0, "hincrby h n 10");
    world.run(3 * kSecondTicks);
    world.hold_checkpoints(1, true);
    redis(world, 1, "pexpire h 5");
    redis(world, 0, "hincrby h n 1");
    const auto before = world.back_up(1);
    world.run(1);
    world.cut({{1}, {0, 2}});
    world.run(1);
    REQUIRE(own_writes(world, 1) == 2);

    world.crash(1);
    auto& log = world.store(1).disk->log.records;
    const bool is_complete = before.log.size() + kept == log.size();
    log.resize(before.log.size() + kept);
    world.start(1);
    world.run(3 * kSecondTicks);
    const std::string got = redis(world, 1, "hget h n");
    if (got != (is_complete ? "1" : "nil")) {
      return "node 1 reads " + got + " after " + std::to_string(kept) + " records";
    }
    std::string wrong = expect_everywhere(world, "hget h n", "1");
    if (!wrong.empty() || is_complete) return wrong;
  }
}

// Node 1 restarts with a fast clock and publishes a staged sync, so its first write is an expiry.
// It then accepts a write, and restarts again before it reaches a peer.
inline std::string fast_clock_expires_staged_key() {
  for (std::size_t lost = 0; lost < 200; ++lost) {
    EngineWorld world(3);
    world.sync_slice_bytes = 1;
    world.crash(0);
    world.start(0);
    world.run(3 * kSecondTicks);
    world.cut({{1}, {0}, {2}});
    world.run(3 * kSecondTicks);
    redis(world, 0, "incrby n 50; pexpire n 600000; set a v; set b v; set c v");
    world.run(3 * kSecondTicks);
    world.cut({{0, 1}, {2}});
    for (int tick = 0; tick < 5 * kSecondTicks && !world.read(1, "a"); ++tick) world.run(1);
    world.cut({{1}, {0, 2}});
    world.crash(1);
    auto& log = world.store(1).disk->log.records;
    REQUIRE(lost <= log.size());
    log.resize(log.size() - lost);

    world.set_clock_error(1, 10'800 * kSecond);
    world.start(1);
    world.hold_checkpoints(1, true);
    world.run(5);
    if (own_writes(world, 1) == 0) continue;  // the sync had been published
    redis(world, 1, "set k earlier");
    world.run(5);
    world.crash(1);
    world.start(1);
    world.hold_checkpoints(1, false);
    redis(world, 2, "set k later");
    return expect_everywhere(world, "get k; get n", "later; 50");
  }
  return "no restart has published the sync";
}

// Node 2 reports a time after the deadline, and its clock then steps back. Both errors are within
// the tolerance. A heartbeat therefore does not prove that no renewal will follow.
inline std::string renewal_follows_clock_step() {
  int renewals = 0;
  for (int ticks = 160; ticks < 240; ticks += 8) {
    EngineWorld world(3);
    world.set_clock_error(2, 400 * kMillisecond);
    world.run(kSecondTicks);
    redis(world, 0, "hset h f v; pexpire h 2000");
    for (int tick = 0; tick < ticks; ++tick, world.run(1)) redis(world, 2, "incr busy");
    world.cut({{0, 1}, {2}});
    world.set_clock_error(2, -400 * kMillisecond);
    if (redis(world, 2, "persist h") != "1") continue;
    ++renewals;
    world.run(4 * kSecondTicks);
    if (std::string wrong = expect_everywhere(world, "hgetall h", "f v"); !wrong.empty()) {
      return wrong + " after " + std::to_string(ticks) + " ticks";
    }
  }
  REQUIRE(renewals > 0);
  return "";
}

}  // namespace capstan::ap::test
