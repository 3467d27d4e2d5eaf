// Directed scenarios of tentative expiry. Each returns what went wrong, or nothing.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <utility>

#include "ap/key/key_rows.h"
#include "ap/legacy/reclaimer.h"
#include "ap/replica/cell.h"
#include "datatypes/expiry.h"
#include "tests/ap/engine/redis_text.h"

namespace capstan::ap::test {

inline std::uint64_t own_writes(EngineWorld& world, std::size_t node) {
  const Engine::Fingerprint state = world.engine(node).fingerprint();
  return state.vector.of(state.actor).value;
}

// The bytes of the cells in a node's last checkpoint.
inline std::size_t stored_cell_bytes(const EngineWorld& world, std::size_t node) {
  std::size_t bytes = 0;
  const auto& spaces = world.base(node).contents().live;
  for (const auto& [name, cell] : spaces[static_cast<std::size_t>(Space::kCell)]) {
    bytes += name.size() + cell.size();
  }
  for (const auto& [name, page] : spaces[static_cast<std::size_t>(kKeySpace)]) {
    const bool is_of_key = name.starts_with(kHeadPrefix) || name.starts_with(kPagePrefix);
    if (is_of_key) bytes += name.size() + page.size();
  }
  return bytes;
}

inline std::string redis_at_quorum(EngineWorld& world, std::size_t node,
                                   const std::string& commands) {
  Request request;
  request.body = redis_txn(commands);
  request.levels = {ConsistencyLevel::kQuorum, ConsistencyLevel::kQuorum};
  const auto reply = world.submit_request(node, std::move(request));
  while (!*reply) world.run(1);
  return (*reply)->outcome == Outcome::kFailed ? "refused" : reply_text(**reply);
}

// Node 2 is cut off, misses the renewal of the hash `s`, and passes its old deadline.
inline void miss_renewal(EngineWorld& world, int ticks_after_deadline = 3 * kSecondTicks) {
  redis(world, 0, "hset s user ann; expire s 1");
  world.run(50);
  world.cut({{0, 1}, {2}});
  redis(world, 0, "expire s 3600");
  world.run(50 + ticks_after_deadline);
}

inline std::string expect_everywhere(EngineWorld& world, const std::string& read,
                                     const std::string& expected) {
  world.heal();
  world.run(8 * kSecondTicks);
  if (world.run_until_equal(kSecondTicks) < 0) return "the nodes stay different";
  for (std::size_t node = 0; node < 3; ++node) {
    const std::string got = redis(world, node, read);
    if (got != expected) return "a node reads " + got;
  }
  return "";
}

inline std::string write_follows_missed_renewal() {
  EngineWorld world(3);
  miss_renewal(world);
  if (redis(world, 2, "hset s seen 1; hlen s") != "1; 1") return "the window is not empty";
  return expect_everywhere(world, "hgetall s", "seen 1 user ann");
}

inline std::string delete_follows_missed_renewal() {
  EngineWorld world(3);
  miss_renewal(world);
  redis(world, 2, "del s");
  return expect_everywhere(world, "hgetall s", "nil");
}

inline std::string refusal_follows_missed_renewal() {
  EngineWorld world(3);
  miss_renewal(world, 2);
  const std::uint64_t before = own_writes(world, 2);
  redis(world, 2, "hsetnx s seen 1");
  return own_writes(world, 2) == before ? "" : "the refused command has written";
}

// Node 2 gets the renewal while the others have no room for its marks.
inline std::string read_precedes_restored_contents() {
  EngineWorld world(3);
  miss_renewal(world);
  world.exhaust_wal(0, true);
  world.exhaust_wal(1, true);
  world.heal();
  world.run(kSecondTicks);
  Request request;
  request.body = redis_txn("hgetall s");
  request.levels.read = ConsistencyLevel::kQuorum;
  const auto reply = world.submit_request(2, std::move(request));
  world.run(kSecondTicks);
  world.exhaust_wal(0, false);
  world.exhaust_wal(1, false);
  world.run(3 * kSecondTicks);
  return *reply && reply_text(**reply) == "user ann" ? "" : "the read misses the contents";
}

// Node 2 renews alone, and stops before it has answered the marks of the others.
inline std::string renewing_node_stops_during_heal() {
  EngineWorld world(3);
  redis(world, 0, "hset s user ann; expire s 1");
  world.run(50);
  world.cut({{0, 1}, {2}});
  redis(world, 2, "expire s 3600");
  world.run(4 * kSecondTicks);
  world.exhaust_wal(2, true);
  world.heal();
  world.run(kSecondTicks);
  world.crash(2);
  world.run(kSecondTicks);
  // A small key arrives whole, together with its renewal.
  const std::string served = world.stores_keys ? "user ann" : "nil";
  if (redis_at_quorum(world, 0, "hgetall s") != served)
    return "the majority does not serve the key";
  world.start(2);
  world.exhaust_wal(2, false);
  return expect_everywhere(world, "hgetall s", "user ann");
}

inline std::string cache_runs_while_member_is_away() {
  constexpr std::size_t kValueBytes = 10'000;
  EngineWorld world(3);
  world.crash(2);
  for (std::size_t i = 0; i < 100; ++i) {
    const std::string key = "k" + std::to_string(i), value(kValueBytes, 'v');
    redis(world, i % 2, (i % 4 < 2 ? "hset " + key + " f " : "set " + key + " ") + value);
    redis(world, i % 2, "pexpire " + key + " 300");
    world.run(2);
  }
  world.run(4 * kSecondTicks);
  for (std::size_t node = 0; node < 2; ++node) {
    if (stored_cell_bytes(world, node) > 5 * kValueBytes) return "the values are still stored";
  }
  world.start(2);
  world.run(10 * kSecondTicks);
  for (std::size_t node = 0; node < 3; ++node) {
    if (stored_cell_bytes(world, node) > 0) return "marks or tombstones stay";
  }
  return "";
}

// Clients add `writes` keys in each tick, while a backlog of expired keys is removed.
inline std::string backlog_shrinks_beside(int writes) {
  EngineWorld world(1);
  for (int i = 0; i < 3000; ++i) redis(world, 0, "set old" + std::to_string(i) + " v px 100");
  for (int tick = 0; tick < kSecondTicks && world.status(0).keys == 3000; ++tick) world.run(1);
  for (int tick = 0, added = 0; tick < 5; ++tick) {
    const std::uint64_t before = world.status(0).keys;
    for (int i = 0; i < writes; ++i) {
      redis(world, 0, "set new" + std::to_string(added++) + " v px 60000");
    }
    world.run(1);
    if (world.status(0).keys >= before) return "expiry falls behind the writes";
    if (world.status(0).keys + 2 * legacy::Reclaimer::kExpiriesMin < before)
      return "expiry is not paced";
  }
  return "";
}

// Exactly one member must write the deletes of a long overdue backlog.
inline std::string expire_backlog(bool first_member_hangs, int keys = 2000, int fields = 0) {
  EngineWorld world(3);
  world.run(50);
  std::string contents;
  for (int i = 0; i < fields; ++i) contents += " f" + std::to_string(i) + " v";
  for (int i = 0; i < keys; ++i) {
    const std::string key = "k" + std::to_string(i);
    redis(world, 0, fields == 0 ? "set " + key + " v" : "hset " + key + contents);
    redis(world, 0, "pexpire " + key + " 20000");
  }
  world.run(50);
  if (first_member_hangs) {
    world.hold_disk(0, true);
    world.ask(0, redis_txn("del k0"));
    world.run(6 * kSecondTicks);
  }
  const auto writes = [&](std::size_t node) {
    const Engine::Fingerprint state = world.engine(node).fingerprint();
    return state.vector.of(state.actor);
  };
  const Sequence second = writes(1), third = writes(2);
  for (std::size_t node = 0; node < 3; ++node) world.set_clock_error(node, 30 * kSecond);
  world.run(12 * kSecondTicks);
  if (world.status(2).keys > 0) return "expired keys stay";
  // A standby may take the last few keys.
  const auto has_helped = [&](std::size_t node, Sequence before) {
    return writes(node).value - before.value > 50 * (static_cast<std::uint64_t>(fields) + 2);
  };
  const bool is_single = has_helped(1, second) == first_member_hangs && !has_helped(2, third);
  return is_single ? "" : "several members have expired the same keys";
}

// Node 2 has a write of node 0's second incarnation, but not yet those of the first.
inline std::string expiry_precedes_earlier_incarnation() {
  EngineWorld world(3);
  world.run(50);
  const EngineWorld::Backup old_copy = world.back_up(0);
  world.cut({{0, 1}, {2}});
  redis(world, 0, "sadd s new");
  world.run(5);
  world.crash(0);
  world.restore(0, old_copy);
  world.cut({{0, 2}, {1}});
  world.start(0);
  world.run(30);
  redis(world, 0, "set other v");
  world.run(30);
  world.cut({{0, 1}, {2}});
  redis(world, 2, "sadd s old; pexpire s 200");
  world.run(30);
  return expect_everywhere(world, "smembers s", "new");
}

// Node 0 ends the renewal, which has expired too, before its marks reach the others.
inline std::string missed_renewal_expires_too() {
  EngineWorld world(3);
  redis(world, 1, "hset s a 1 b 2 c 3 d 4 e 5 f 6 g 7 h 8; pexpire s 300");
  world.run(20);
  world.cut({{0}, {1, 2}});
  redis(world, 1, "pexpire s 300");
  world.run(50);
  redis(world, 0, "hset s seen 1; hdel s seen");
  for (const bool exhausted : {true, false}) {
    world.exhaust_wal(1, exhausted);
    world.exhaust_wal(2, exhausted);
    world.heal();
    world.run(3 * kSecondTicks / 2);
  }
  return expect_everywhere(world, "hgetall s", "nil");
}

// The expired window of node 2 reaches node 0, which has begun another one.
inline std::string expired_window_meets_later_one() {
  EngineWorld world(3);
  world.run(20);
  world.cut({{0, 1}, {2}});
  redis(world, 2, "incrby hits 100; pexpire hits 200");
  world.run(30);
  redis(world, 0, "incr hits; expire hits 3600");
  world.exhaust_wal(2, true);
  world.heal();
  world.run(50);
  if (redis(world, 0, "get hits") != "1") return "the expired increments count";
  world.exhaust_wal(2, false);
  return expect_everywhere(world, "get hits", "1");
}

inline std::string salvaged_time_replaces_expired_one() {
  EngineWorld world(3);
  world.cut({{0}, {1, 2}});
  redis(world, 0, "sadd s new; expire s 3600");
  world.run(3 * kSecondTicks);
  world.crash(0);
  world.damage(0);
  redis(world, 1, "sadd s old; pexpire s 10");
  world.run(2);
  world.heal();
  world.start(0);
  return expect_everywhere(world, "smembers s", "new");
}

// A wrong clock suspends the TTL on node 0, whose backend is then corrupted.
inline std::string suspended_ttl_is_salvaged() {
  EngineWorld world(3);
  redis(world, 0, "sadd s old; expire s 8");
  world.run(50);
  world.cut({{0}, {1, 2}});
  world.crash(0);
  world.set_clock_error(0, 3600 * kSecond);
  world.start(0);
  redis(world, 0, "sadd s new");
  world.run(3 * kSecondTicks);
  world.crash(0);
  world.damage(0);
  world.set_clock_error(0, 0);
  world.start(0);
  return expect_everywhere(world, "smembers s", "nil");
}

// Node 0 has begun a new window when a renewal of the old one arrives, after its own deadline.
inline std::string expired_renewal_meets_later_window() {
  EngineWorld world(3);
  redis(world, 1, "hset s a 1 b 2; pexpire s 300");
  world.run(20);
  world.cut({{0}, {1, 2}});
  redis(world, 1, "pexpire s 300");
  world.run(50);
  redis(world, 0, "hset s f v; expire s 3600");
  for (const bool exhausted : {true, false}) {
    world.exhaust_wal(1, exhausted);
    world.exhaust_wal(2, exhausted);
    world.heal();
    world.run(50);
    if (redis_at_quorum(world, 0, "hgetall s") != "f v") return "node 0 waits for old contents";
  }
  return expect_everywhere(world, "hgetall s", "f v");
}

// Node 2 gets an element after the deadline, and renews it before it learns of node 0's expiry.
inline std::string late_element_is_renewed() {
  EngineWorld world(3);
  redis(world, 0, "sadd s old; pexpire s 600");
  world.run(20);
  world.exhaust_wal(2, true);
  redis(world, 1, "sadd s late");
  world.run(35);
  world.exhaust_wal(1, true);
  world.run(40);
  world.cut({{0}, {1, 2}});
  world.exhaust_wal(2, false);
  world.run(40);
  const std::string held = redis(world, 2, "sadd s new; expire s 3600; smembers s");
  world.exhaust_wal(1, false);
  // A key's delta carries the TTL that its writer saw, so the element arrives expired.
  const std::string members = world.stores_keys ? "new" : "late new";
  return held == "1; 1; " + members ? expect_everywhere(world, "smembers s", members) : held;
}

// Node 0 finalizes marks, but learns only later that this one is stable.
inline std::string empty_node_is_filled_beside_stable_mark() {
  EngineWorld world(3);
  redis(world, 1, "hincrby s n 5; pexpire s 300");
  world.run(20);
  world.cut({{0, 1}, {1, 2}});
  world.run(10);
  redis(world, 1, "hset s seen 1");
  world.run(kSecondTicks);
  world.crash(2);
  world.wipe(2);
  world.start(2);
  world.run(kSecondTicks);
  redis(world, 1, "hincrby s n 1");
  world.run(20);
  return redis(world, 2, "hget s n") == "1" ? "" : "the expired increments are back";
}

// Node 2 salvages its marks, and restores its rows once it has reached node 1 too.
inline std::string corrupted_node_has_missed_persist() {
  EngineWorld world(3);
  miss_renewal(world);
  redis(world, 0, "persist s");
  world.crash(2);
  world.damage(2);
  world.cut({{0, 1}, {0, 2}});
  world.start(2);
  world.run(4 * kSecondTicks);
  world.heal();
  for (int tick = 0; tick < kSecondTicks; ++tick) {
    world.run(1);
    if (redis(world, 2, "hgetall s") != "user ann") return "the key has expired again";
  }
  return expect_everywhere(world, "hgetall s", "user ann");
}

// Node 2 goes back to a copy from before the PERSIST, and passes the old deadline alone.
inline std::string old_copy_has_missed_persist() {
  EngineWorld world(3);
  redis(world, 0, "hset h user ann; incrby n 5; set s v; sadd gone m");
  redis(world, 0, "expire h 2; expire n 2; expire s 2; expire gone 2");
  world.run(kSecondTicks);
  const EngineWorld::Backup old_copy = world.back_up(2);
  redis(world, 0, "persist h; persist n; persist s");
  world.run(5 * kSecondTicks);
  world.crash(2);
  world.restore(2, old_copy);
  world.cut({{0, 1}, {2}});
  world.start(2);
  redis(world, 2, "hset h seen 1; incr n");
  world.run(5 * kSecondTicks);
  world.exhaust_wal(2, true);
  world.heal();
  world.run(kSecondTicks);
  world.exhaust_wal(2, false);
  return expect_everywhere(world, "hgetall h; get n; get s; scard gone",
                           "seen 1 user ann; 6; v; 0");
}

// Node 2 starts from an old copy, with an incarnation below the one that the renewal has seen.
inline std::string old_copy_expires_in_lower_incarnation() {
  EngineWorld world(3);
  redis(world, 0, "hset h user ann; incrby n 5; set s v; expire h 6; expire n 6; expire s 6");
  world.run(kSecondTicks);
  const EngineWorld::Backup old_copy = world.back_up(2);
  world.crash(2);
  world.store(2).incarnation += 1U << 21;  // more than the step of one start
  world.start(2);
  redis(world, 2, "set other v");
  world.run(4 * kSecondTicks);
  redis(world, 0, "expire h 3600; persist n; expire s 3600");
  world.run(2 * kSecondTicks);
  world.crash(2);
  world.restore(2, old_copy);
  world.cut({{0, 1}, {2}});
  world.start(2);
  redis(world, 2, "hset h seen 1; incr n");
  world.run(5 * kSecondTicks);
  world.heal();
  return expect_everywhere(world, "hgetall h; get n; get s", "seen 1 user ann; 6; v");
}

// Node 2 starts from an old copy and is isolated. Its peers know a later start of it. Both sides
// run commands before and after the old deadline.
struct OldCopyRun {
  std::string peers_before = {}, copy_before = {}, peers_after = {}, copy_after = {};
  int ticks_until_heal = 10 * kSecondTicks;  // the peers have then freed the expired values
  bool restarts = false;                     // the copy, above the later start
  // If this is set, the peers are partitioned too until `ticks_until_heal` begins. Node 1 runs it.
  std::string second_peer = {};

  // Returns the final state.
  std::string result(bool is_below_later_start) const {
    constexpr Incarnation kJump = 1U << 21;  // more than the step of one start
    EngineWorld world(3);
    const auto run = [&](std::size_t node, const std::string& commands) {
      if (!commands.empty()) redis(world, node, commands);
    };
    const auto start_above = [&](Incarnation by) {
      world.store(2).incarnation += by;
      world.start(2);
    };
    run(0, "hset h user ann; incrby n 5; set s v; expire h 6; expire n 6; expire s 6");
    world.run(kSecondTicks);
    const EngineWorld::Backup old_copy = world.back_up(2);
    world.crash(2);
    start_above(kJump);
    run(2, "set other v");
    world.run(4 * kSecondTicks);
    world.crash(2);
    world.restore(2, old_copy);
    second_peer.empty() ? world.cut({{0, 1}, {2}}) : world.cut({{0}, {1}, {2}});
    start_above(is_below_later_start ? 0 : 2 * kJump);
    run(0, peers_before);
    run(2, copy_before);
    world.run(kSecondTicks + 2);
    run(0, peers_after);
    run(2, copy_after);
    if (!second_peer.empty()) {
      run(1, second_peer);
      world.heal();
      world.cut({{0, 1}, {2}});
    }
    world.run(ticks_until_heal);
    if (restarts) {
      world.crash(2);
      start_above(2 * kJump);
    }
    return expect_everywhere(world, "hgetall h; get n; get s", "");
  }
};

inline std::string old_copy_renews_in_lower_incarnation() {
  const std::string got =
      OldCopyRun{.copy_before = "expire h 3600; persist n; expire s 3600"}.result(true);
  return got == "a node reads user ann; 5; v" ? "" : got;
}

inline std::string old_copy_writes_in_lower_incarnation() {
  for (const bool restarts : {false, true}) {
    for (const int ticks : {2, 5, 8}) {
      const OldCopyRun run{
          .copy_after = "hset h new 1", .ticks_until_heal = ticks, .restarts = restarts};
      if (std::string got = run.result(true); got != "a node reads new 1; nil; nil") return got;
    }
  }
  return "";
}

// The peers are still removing the fields of a deleted hash when the old copy's field arrives.
inline std::string old_copy_meets_large_delete() {
  std::string fill = "persist h; hset h";
  for (int field = 0; field < 10'000; ++field) fill += " f" + std::to_string(field) + " v";
  const OldCopyRun run{.peers_before = fill,
                       .copy_before = "persist h; hset h new 1",
                       .peers_after = "del h",
                       .ticks_until_heal = 0};
  const std::string got = run.result(true);
  return got == "a node reads new 1; nil; nil" ? "" : got;
}

// The peers set a TTL that the old copy does not know. It returns while they seal or expire the
// key.
inline std::string old_copy_meets_seal() {
  for (const int fields : {1, 10'000}) {
    std::string fill = "hset h";
    for (int field = 0; field < fields; ++field) fill += " f" + std::to_string(field) + " v";
    for (const std::string second_peer : {"", "hset h other 1"}) {
      for (const int ticks : {0, 3, 10, 30}) {
        const OldCopyRun run{.peers_before = fill + "; pexpire h 1010; pexpire n 1010",
                             .copy_after = "hset h new 1; incr n",
                             .ticks_until_heal = ticks,
                             .second_peer = second_peer};
        const std::string got = run.result(true), other = second_peer.empty() ? "" : " other 1";
        if (got != "a node reads new 1" + other + "; 1; nil") return got.substr(0, 100);
      }
    }
  }
  return "";
}

// Node 2 removes the TTL, and then pulls a field that has expired on its peers but is still stored.
inline std::string removal_of_ttl_meets_expired_field() {
  for (const int ticks : {0, 2, 4, 8}) {
    const OldCopyRun run{.peers_before = "hset h late 1; incr n",
                         .copy_after = "del h n",
                         .ticks_until_heal = ticks};
    if (std::string got = run.result(false); got != "a node reads nil; nil; nil") return got;
  }
  return "";
}

// One side persists two values, and the other replaces them. One new TTL ends before the heal.
inline std::string persist_meets_new_value() {
  EngineWorld world(3);
  redis(world, 0, "set short old ex 100; set long old ex 100");
  world.run(kSecondTicks);
  world.cut({{0, 1}, {2}});
  redis(world, 0, "persist short; persist long");
  redis(world, 2, "set short new ex 1; set long new ex 10");
  world.run(2 * kSecondTicks);
  world.heal();
  world.run(5 * kSecondTicks);
  if (redis(world, 1, "get short; get long") != "nil; new") return "a value is wrong";
  world.run(10 * kSecondTicks);
  if (world.status(1).keys != 0) return "an expired value is still stored";
  return expect_everywhere(world, "get short; get long", "nil; nil");
}

// A sync merges the key's own row early and its expiry row late, or the other way round.
inline std::string key_merged_apart(bool expiry_first) {
  for (int number = 0;; ++number) {
    std::string key = "k" + std::to_string(number);
    const int distance = bucket_of(key) - bucket_of(expiry_name(key));
    if ((expiry_first ? distance : -distance) >= 248) return key;
  }
}

// Starts node 2 with a large backlog, and holds its disk when it has merged a part of that.
inline bool stall_in_sync(EngineWorld& world) {
  for (int i = 0; i < 100; ++i) world.put(0, "fill" + std::to_string(i), std::string(100'000, 'v'));
  world.run(20);
  world.start(2);
  for (int tick = 0; tick < 3 * kSecondTicks; ++tick) {
    world.run(1);
    if (world.engine(2).fingerprint().ahead_hash == 0) continue;
    world.hold_disk(2, true);
    return true;
  }
  return false;
}

// Node 2 evicts a counter that has moved to another keyspace. Only a salvage holds its increment.
inline std::string salvaged_counter_is_evicted_in_sync() {
  EngineWorld world(3);
  world.cut({{0}, {1, 2}});
  redis(world, 0, "incrby n 5");
  world.run(3 * kSecondTicks);
  world.crash(0);
  world.damage(0);
  world.start(0);
  if (std::string wrong = expect_everywhere(world, "get n", "5"); !wrong.empty()) return wrong;
  const VersionVector cutover = world.engine(2).vector();
  world.crash(2);
  if (!stall_in_sync(world)) return "the sync was merged in one step";
  Engine& engine = world.engine(2);
  engine.evict_rows({{"n", engine.rows().get(Space::kCell, "n").value_or("")}}, cutover, {}, false);
  world.hold_disk(2, false);
  world.run(kSecondTicks);
  return world.status(2).conflicts == 0 ? "" : "the increment is in the conflict log";
}

// Node 2 evicts a misrouted key and its TTL, which its vector does not cover yet.
inline std::string misrouted_ttl_is_evicted_in_sync() {
  EngineWorld world(3);
  world.run(kSecondTicks);
  world.crash(2);
  for (const bool expiry_first : {false, true}) {
    redis(world, 0, "set " + key_merged_apart(expiry_first) + " v px 9000000");
  }
  if (!stall_in_sync(world)) return "the sync was merged in one step";
  Engine& engine = world.engine(2);
  Engine::StoredRows rows;
  for (const bool expiry_first : {false, true}) {
    const std::string key = key_merged_apart(expiry_first);
    for (const std::string& row : {key, expiry_name(key)}) {
      if (const auto cell = engine.rows().get(Space::kCell, row)) rows.emplace_back(row, *cell);
    }
  }
  engine.evict_rows(rows, {}, {}, false);
  return rows.size() == 2 && world.status(2).conflicts == 2 ? "" : "a write is not in the log";
}

inline std::string write_overtakes_expiry_in_sync() {
  const std::string key = key_merged_apart(false);
  EngineWorld world(3);
  redis(world, 0, "incrby " + key + " 100; expire " + key + " 1");
  world.run(50);
  world.crash(2);
  world.run(3 * kSecondTicks);
  if (!stall_in_sync(world)) return "the sync was merged in one step";
  redis(world, 1, "incr " + key);
  world.run(10);
  world.hold_disk(2, false);
  return expect_everywhere(world, "get " + key, "1");
}

inline std::string next_window_overtakes_expiry_in_sync() {
  const std::string key = key_merged_apart(true);
  EngineWorld world(3);
  redis(world, 0, "incrby " + key + " 100; expire " + key + " 4");
  world.run(350);  // until the increment is stable
  world.crash(2);
  world.run(kSecondTicks);
  redis(world, 0, "incr " + key);
  if (!stall_in_sync(world)) return "the sync was merged in one step";
  redis(world, 1, "expire " + key + " 3600");
  world.run(10);
  world.hold_disk(2, false);
  return expect_everywhere(world, "get " + key, "1");
}

// Node 2 misses a renewal. After its deadline, node 0 receives an expiry and then a new window.
inline std::string expiry_meets_passed_renewal() {
  for (const int size : {1, 1500}) {
    EngineWorld world(3);
    std::string fill = "sadd s";
    for (int member = 0; member < size; ++member) fill += " old" + std::to_string(member);
    redis(world, 0, fill + "; expire s 1");
    redis(world, 2, "hincrby h n 100; expire h 1");  // both windows add to one total
    world.run(50);
    world.cut({{0, 2}, {1}});
    world.exhaust_wal(2, true);
    redis(world, 0, "pexpire s 700; pexpire h 700");
    world.run(72);
    redis(world, 2, "srem s absent; hdel h absent; set other v");
    redis(world, 2, "sadd s new; expire s 3600; hincrby h n 1; expire h 3600");
    world.run(5);
    world.exhaust_wal(2, false);
    std::string wrong = expect_everywhere(world, "scard s; hget h n", "1; 1");
    if (!wrong.empty()) return wrong;
  }
  return "";
}

// Node 2 awaits the contents of a renewal until that has expired. Node 1 has never seen the key.
inline std::string write_follows_awaited_renewal() {
  EngineWorld world(3);
  world.cut({{0, 2}, {1}});
  redis(world, 0, "sadd s old; pexpire s 100");
  world.run(5);
  world.cut({{0}, {1}, {2}});
  redis(world, 0, "pexpire s 800");
  world.run(10);
  redis(world, 2, "sadd s early");
  world.exhaust_wal(0, true);
  world.cut({{0, 2}, {1}});
  world.run(80);
  redis(world, 1, "sadd s late");
  world.exhaust_wal(1, true);
  world.cut({{0}, {1, 2}});
  world.run(50);
  world.exhaust_wal(0, false);
  world.exhaust_wal(1, false);
  return expect_everywhere(world, "smembers s", "late");
}

// Nodes 1 and 2 each begin a new window, and meet while node 0 is away.
inline std::string two_new_windows_meet() {
  EngineWorld world(3);
  redis(world, 0, "sadd s old; pexpire s 100");
  world.run(5);
  world.cut({{0}, {1}, {2}});
  world.run(10);
  redis(world, 1, "sadd s a");
  redis(world, 2, "sadd s b; expire s 3600");
  world.cut({{0}, {1, 2}});
  world.run(2 * kSecondTicks);
  for (const auto& peer : world.engine(2).peer_progress()) {
    if (peer.synced) return expect_everywhere(world, "smembers s", "a b");
  }
  return "node 2 waits for contents";
}

// Node 2 renews the hash s during a partition, and the other nodes expire it.
inline void renew_on_isolated_node(EngineWorld& world) {
  redis(world, 0, "hset s user ann; expire s 1");
  world.run(50);
  world.cut({{0, 1}, {2}});
  redis(world, 2, "expire s 3600");
  world.run(4 * kSecondTicks);
}

// Node 2 alone has the renewed contents, and gets the marks of the others only as it departs.
inline std::string renewing_node_departs(bool is_removed) {
  EngineWorld world(3);
  renew_on_isolated_node(world);
  world.exhaust_wal(2, true);
  world.heal();
  world.run(kSecondTicks);
  if (is_removed) {
    world.submit(0, MemberChangeRequest{.action = MemberChangeRequest::Action::kRemove,
                                        .member = EngineWorld::id(2)});
  }
  const auto has_left = [&] {
    return is_removed ? world.engine(0).peer_claims().size() == 1 : world.engine(2).hand_over();
  };
  for (int tick = 0; !has_left(); ++tick) {
    if (tick == 3 * kSecondTicks) return "the node does not leave";
    world.exhaust_wal(2, tick < kSecondTicks);
    world.run(1);
  }
  world.crash(2);
  world.run(kSecondTicks);
  return redis(world, 0, "hgetall s") == "user ann" ? "" : "the contents have left with the node";
}
inline std::string renewing_node_is_removed() { return renewing_node_departs(true); }
inline std::string renewing_node_stops_gracefully() { return renewing_node_departs(false); }

// A client fills a collection again just after its deadline, on a healthy cluster.
inline std::string expired_collection_is_refilled(int members) {
  EngineWorld world(3);
  std::string fill = "sadd s";
  for (int i = 0; i < members; ++i) fill += " " + std::to_string(i);
  redis(world, 0, fill + "; pexpire s 500");
  while (redis(world, 0, "scard s") != "0") world.run(1);
  redis(world, 0, fill);
  for (int tick = 0; tick < 2 * kSecondTicks; ++tick, world.run(1)) {
    if (redis(world, 0, "scard s") != std::to_string(members)) return "the new members vanish";
  }
  return "";
}

// Node 2 restores a renewed key on node 1, and is then removed or loses its disk. Node 0 learns of
// that before it gets the renewal.
inline std::string renewing_disk_leaves(bool is_removed) {
  EngineWorld world(3);
  renew_on_isolated_node(world);
  world.cut({{0}, {1, 2}});
  world.run(3 * kSecondTicks);
  if (redis(world, 1, "hgetall s") != "user ann") return "the key is not restored";
  if (is_removed) {
    world.submit(1, MemberChangeRequest{.action = MemberChangeRequest::Action::kRemove,
                                        .member = EngineWorld::id(2)});
    world.run(3 * kSecondTicks);
  }
  world.crash(2);
  if (is_removed) {
    world.exhaust_wal(0, true);
    world.heal();
    world.run(2 * kSecondTicks);
    if (world.engine(0).peer_claims().size() != 1) return "the node does not leave";
  }
  world.cut({{0, 2}, {1}});
  if (!is_removed) {
    world.wipe(2);
    world.start(2);
  }
  world.run(kSecondTicks);
  world.exhaust_wal(0, false);
  world.run(8 * kSecondTicks);
  world.heal();
  world.run(4 * kSecondTicks);
  return redis(world, 0, "hgetall s") == "user ann" ? "" : "the expiry has become final";
}

}  // namespace capstan::ap::test
