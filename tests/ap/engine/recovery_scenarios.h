// Recovery scenarios that random schedules rarely reach. Each returns its violation, or "".
#pragma once

#include <doctest/doctest.h>

#include <algorithm>
#include <cstddef>
#include <functional>
#include <iterator>
#include <string>
#include <variant>
#include <vector>

#include "ap/gossip/beats.h"
#include "ap/gossip/members.h"
#include "ap/replica/log_record.h"
#include "ap/replica/refill.h"
#include "ap/wire/packed.h"
#include "tests/ap/engine/engine_world.h"
#include "tests/ap/engine/redis_text.h"

namespace capstan::ap::test {

// The segment with a WAL gap is released, and a sync slice behind the gap remains.
inline std::string slice_follows_released_gap() {
  EngineWorld world(2);
  world.run(2 * kSecondTicks);
  world.hold_checkpoints(1, true);
  const auto before = world.back_up(1);
  for (const char* key : {"first", "second"}) {
    world.cut({{0}, {1}});
    world.run(kSecondTicks);
    world.put(0, key, "v");
    world.run(kSecondTicks);
    world.heal();
    REQUIRE(world.run_until_equal(3 * kSecondTicks) > 0);
    world.run(5);
  }
  world.crash(1);
  world.cut({{0}, {1}});
  sim::MemoryStore& store = world.store(1);
  store.replace_base(before.base);
  std::vector<RecoveredRecord> slices;
  std::ranges::copy_if(store.disk->log.records, std::back_inserter(slices), [](const auto& record) {
    return read_record(record)->kind == RecordKind::kSlice;
  });
  REQUIRE(slices.size() == 2);
  store.disk->log.records = {slices[1]};
  store.damage.impaired = "a record is corrupted";
  store.damage.impaired_position = store.damage.impaired_last = slices[0].position;
  world.start(1);
  world.store(1).disk->past_kept = true;
  world.put(1, "own", "v");
  world.run(2 * kSecondTicks);
  world.crash(1);
  store.damage = {};
  store.disk->log.released = slices[1].position;  // its segment is still in use
  world.start(1);
  world.heal();
  world.run(3 * kSecondTicks);
  for (const std::string key : {"first", "second", "own"}) {
    if (world.read(1, key) != "v") return key + " is missing";
  }
  return "";
}

// Node 1 recovers from a WAL gap. Further damage then takes the lists of retired actors from before
// that gap, which no start can detect. `has_copies`: the start after the gap has logged them again,
// unlike one of release 0.4.0.
inline std::string retired_actors_precede_gap(bool has_copies) {
  EngineWorld world(2);
  world.run(2 * kSecondTicks);
  world.hold_checkpoints(1, true);
  const auto before = world.back_up(1);
  for (int start = 0; start < 2; ++start) {  // the shortest list; no delta names it yet
    world.put(0, "retired", "v");
    world.run(kSecondTicks);
    world.crash(0);
    world.start(0);
    world.run(2 * kSecondTicks);
  }
  sim::MemoryStore& store = world.store(1);
  const auto restart = [&] {
    store.replace_base(before.base);
    world.start(1);
    world.hold_checkpoints(1, true);
  };
  world.crash(1);
  const std::uint64_t gap = store.disk->log.position + 1;
  store.damage.impaired = "a record is corrupted";
  store.damage.impaired_position = store.damage.impaired_last = gap;
  restart();
  world.run(3 * kSecondTicks);
  world.put(0, "cause", "v");
  world.run(kSecondTicks);
  world.cut({{0}, {1}});
  world.crash(0);
  world.start(0);
  world.put(0, "effect", "v");  // no peer is known yet, so its delta names no list
  world.heal();
  world.run(3 * kSecondTicks);
  world.cut({{0}, {1}});
  world.put(1, "own", "v");
  world.run(kSecondTicks);
  world.crash(1);
  REQUIRE(std::erase_if(store.disk->log.records, [&](const RecoveredRecord& record) {
            return read_record(record)->kind == RecordKind::kPastLives &&
                   (record.position < gap || !has_copies);
          }) > 0);
  restart();
  const auto has = [&](const std::string& key) { return world.read(1, key) == "v"; };
  if (has("effect") && !has("cause")) return "a write is shown without its dependency";
  if (has_copies && !(has("cause") && has("own"))) return "an acknowledged write is lost";
  world.heal();
  if (world.run_until_equal(5 * kSecondTicks) < 0) return "the replicas do not converge";
  return has("cause") && has("effect") ? "" : "a write is missing after the heal";
}

// Node 1 writes with a fast clock and corrects the timestamp. A WAL gap then takes the writes at
// each position in turn. The clock must stay fast exactly if the write has outlasted its
// correction.
inline std::string gap_meets_correction(const std::string& write) {
  bool has_lost_correction = false;
  for (std::uint64_t offset = 1;; ++offset) {
    EngineWorld world(2);
    world.run(2 * kSecondTicks);
    world.cut({{0}, {1}});
    world.crash(1);
    sim::MemoryStore& store = world.store(1);
    const auto before = world.back_up(1);
    const std::uint64_t gap = store.disk->log.position + offset;
    world.set_clock_error(1, 3600 * kSecond);
    world.start(1);
    world.hold_checkpoints(1, true);
    redis(world, 1, write + " fast");
    const Actor writer = world.engine(1).fingerprint().actor;
    world.heal();
    world.run(3 * kSecondTicks);
    REQUIRE(world.engine(1).fingerprint().vector.of(writer) == Sequence{2});
    world.cut({{0}, {1}});
    world.crash(1);
    if (gap > store.disk->log.position) break;
    std::erase_if(store.disk->log.records, [&](const RecoveredRecord& record) {
      return record.position == gap && record.type == RecordType::kDelta;
    });
    store.damage.impaired = "a record is corrupted";
    store.damage.impaired_position = store.damage.impaired_last = gap;
    store.replace_base(before.base);
    world.set_clock_error(1, 0);
    world.start(1);
    const Engine::Fingerprint state = world.engine(1).fingerprint();
    const bool is_uncorrected = state.vector.of(writer) == Sequence{1};
    has_lost_correction |= is_uncorrected;
    if ((state.clock.wall() > world.true_time() + 60 * kSecond) != is_uncorrected) {
      return is_uncorrected ? "the clock is behind a stored write" : "the clock is still fast";
    }
    redis(world, 1, write + " later");
    world.heal();
    if (world.run_until_equal(10 * kSecondTicks) < 0) return "the replicas do not converge";
  }
  REQUIRE(has_lost_correction);
  return "";
}

// All members that a joining node knows are removed before it has reached one.
inline std::string contacts_are_removed() {
  EngineWorld world(2);
  const std::size_t joiner = world.newcomer();
  world.crash(0);
  world.crash(1);
  world.start(joiner);
  world.run(kSecondTicks);
  world.engine(joiner).follow({{EngineWorld::id(joiner), "n3"}},
                              {EngineWorld::id(0), EngineWorld::id(1)});
  world.run(kSecondTicks);
  return world.engine(joiner).members().linked().size() == 1 ? "" : "it waits for removed members";
}

// The last founder is replaced, and then all other founders lose their disks.
inline std::string configured_peers_are_replaced(std::size_t founders) {
  using Action = MemberChangeRequest::Action;
  EngineWorld world(founders);
  world.put(0, "k", "v");
  const std::size_t replaced = founders - 1, successor = world.newcomer();
  world.get(0, MemberChangeRequest{.action = Action::kAdd,
                                   .member = EngineWorld::id(successor),
                                   .peer = "n" + std::to_string(successor + 1) + ":2380"});
  world.start(successor);
  world.run(kSecondTicks);
  world.get(0, MemberChangeRequest{.action = Action::kRemove, .member = EngineWorld::id(replaced)});
  world.run(2 * kSecondTicks);
  for (std::size_t node = 0; node < founders; ++node) world.crash(node);
  for (std::size_t node = 0; node < replaced; ++node) {
    world.wipe(node);
    world.start(node);
  }
  return world.run_until_equal(5 * kSecondTicks) >= 0 ? "" : "it ignores the successor";
}

// Node 0 copies a hash of 3.5 MB, which takes two batches.
inline void copy_large_hash(EngineWorld& world, const std::function<void()>& before_copy) {
  for (const char* field : {"a", "b", "c", "d", "e"}) {
    world.run_data(0, {"hset", "h", field, std::string(700'000, 'v')});
  }
  REQUIRE(world.run_until_equal(kSecondTicks) >= 0);
  before_copy();
  REQUIRE(redis(world, 0, "copy h copy replace") == "1");
}

inline std::string peer_gets_large_transaction() {
  EngineWorld world(2);
  int deltas = 0;
  copy_large_hash(world, [&] {
    world.on_send = [&](std::size_t, const Message& message) {
      deltas += std::holds_alternative<Delta>(message.body) ? 1 : 0;
    };
  });
  for (int ticks = 0; ticks < 200 && redis(world, 1, "hlen copy") == "0"; ++ticks) world.run(1);
  // The last part may be pushed, because it waits for the others.
  if (deltas > 1) return "a lost frame would leave half of the transaction";
  return redis(world, 1, "hlen copy") == "5" ? "" : "the peer shows a part of the transaction";
}

inline std::string crash_tears_large_transaction() {
  EngineWorld world(2);
  copy_large_hash(world, [&] {
    world.cut({{0}, {1}});
    world.hold_checkpoints(0, true);
    world.run(2 * kSecondTicks);
  });
  world.crash(0);
  world.store(0).disk->log.records.pop_back();
  world.start(0);
  return redis(world, 0, "hlen h; hlen copy") == "5; 0" ? "" : "a part of it was replayed";
}

// A rebuilt replica restores a salvaged increment, and crashes before that write is durable.
inline std::string crash_follows_restore() {
  EngineWorld world(3);
  world.put(0, "expiring", "v");
  world.run(kSecondTicks);
  world.cut({{0}, {1, 2}});
  world.run(kSecondTicks);
  REQUIRE(redis(world, 0, "incrby count 3; sadd set m") == "3; 1");
  REQUIRE(redis(world, 0, "expire expiring 1000") == "1");
  world.run(2 * kSecondTicks);
  world.crash(0);
  world.damage(0);
  world.heal();
  world.start(0);
  world.store(0).disk->eager = false;
  world.hold_checkpoints(0, true);
  world.on_send = [&](std::size_t, const Message&) {
    if (!world.engine(0).keeps_back()) world.hold_disk(0, true);
  };
  world.run(3 * kSecondTicks);
  REQUIRE(!world.engine(0).keeps_back());
  world.on_send = nullptr;
  world.crash(0);
  const bool removed = redis(world, 2, "srem set m") == "1";
  const bool shortened = redis(world, 2, "pttl expiring") != "-1";
  if (shortened) REQUIRE(redis(world, 2, "expire expiring 100") == "1");
  world.start(0);
  world.run(5 * kSecondTicks);
  if (redis(world, 2, "scard set") != (removed ? "0" : "1")) return "the element is wrong";
  const auto ttl = std::stoll(redis(world, 2, "pttl expiring"));
  if ((ttl > 100'000) == shortened) return "the TTL is " + std::to_string(ttl);
  const std::string count = redis(world, 2, "get count");
  return count == "3" ? "" : "the counter is " + count;
}

// The WAL of a corrupted replica has two local writes to a key. The clock was corrected between
// them, so the second has the earlier timestamp.
inline std::string salvage_follows_clock_correction() {
  const Actor actor{{1}, 1};
  std::vector<RecoveredRecord> log;
  for (const std::uint64_t number : {1U, 2U}) {
    Delta delta;
    delta.origin = actor;
    delta.first = delta.last = {number};
    Update& update = delta.updates.emplace_back();
    update.sequence = {number};
    update.stamp = {(3 - number) << 32};
    update.key = "k";
    update.value = std::to_string(number);
    log.push_back(
        {RecordType::kDelta, head_of(RecordKind::kLocal), shared_bytes(pack_delta(delta)), number});
  }
  for (const Change& row : refill_rows([](Space, const Visitor&) {}, log)) {
    if (row.key == kept_name(row_of(1, "k")) && decode_cell(*row.value).value == "2") return "";
  }
  return "the later write is not salvaged";
}

// Reads from nodes 1 and 2 in every tick while node 0 catches up, and then from node 0.
inline std::string wrong_read(EngineWorld& world, const std::string& reads,
                              const std::string& expected) {
  for (int tick = 0; tick < 5 * kSecondTicks; ++tick) {
    world.run(1);
    for (const std::size_t node : {1U, 2U}) {
      if (std::string got = redis(world, node, reads); got != expected) return got;
    }
  }
  const std::string got = redis(world, 0, reads);
  return got == expected ? "" : "the old copy reads " + got;
}

// A replica restores its salvaged increments, and then goes back to the listed copies in turn.
// Copy 0 has one of the two increments, copy 1 has both, and copy 2 has the salvaged rows.
inline std::string old_copies_follow_restore(const std::vector<std::size_t>& order) {
  EngineWorld world(3);
  world.run(kSecondTicks);
  redis(world, 0, "incrby shared 100");
  world.run(kSecondTicks);
  world.cut({{0}, {1, 2}});
  world.run(kSecondTicks);
  std::vector<EngineWorld::Backup> copies;
  for (int i = 0; i < 2; ++i) {
    redis(world, 0, "incrby own 3; incrby shared 3; hincrbyfloat h f 0.25");
    world.run(2 * kSecondTicks);
    copies.push_back(world.back_up(0));
  }
  world.crash(0);
  world.damage(0);
  copies.push_back(world.back_up(0));
  world.heal();
  for (std::size_t step = 0;; ++step) {
    world.start(0);
    if (step == 0) world.run(5 * kSecondTicks);
    const std::string wrong = wrong_read(world, "get own; get shared; hget h f", "6; 106; 0.5");
    if (!wrong.empty()) return "step " + std::to_string(step) + ": " + wrong;
    if (step == order.size()) return "";
    world.crash(0);
    world.restore(0, copies[order[step]]);
  }
}
inline std::string copy_of_rebuild_returns() { return old_copies_follow_restore({2, 2}); }
inline std::string copy_with_original_returns() { return old_copies_follow_restore({1, 1, 2}); }
inline std::string copy_with_part_returns() { return old_copies_follow_restore({0, 2, 1, 0}); }

// Restored writes are deleted or expire. Both peers then restart and get empty disks in turn,
// before an old copy delivers the originals.
inline std::string old_copy_follows_delete() {
  EngineWorld world(3);
  world.run(kSecondTicks);
  world.cut({{0}, {1, 2}});
  world.run(kSecondTicks);
  redis(world, 0, "incr gone; incr again; incr text; sadd set m; hincrby h f 1; incr zero");
  world.run(2 * kSecondTicks);
  const EngineWorld::Backup copy = world.back_up(0);
  redis(world, 0, "decr zero");
  world.run(2 * kSecondTicks);
  world.crash(0);
  world.damage(0);
  world.heal();
  world.start(0);
  world.run(5 * kSecondTicks);
  REQUIRE(redis(world, 1, "del gone again; incrby again 10; srem set m; pexpire h 100") ==
          "2; 10; 1; 1");
  redis(world, 1, "set text 20");
  for (const bool wipes : {false, true}) {
    for (const std::size_t node : {1U, 2U}) {
      world.run(5 * kSecondTicks);
      world.crash(node);
      if (wipes) world.wipe(node);
      world.start(node);
    }
  }
  world.run(5 * kSecondTicks);
  world.crash(0);
  world.restore(0, copy);
  world.start(0);
  std::string wrong =
      wrong_read(world, "exists gone set h; get again; get text; get zero", "0; 10; 20; 0");
  if (wrong.empty() && world.status(1).tombstones > 0) return "the tombstones remain";
  return wrong;
}

// A live counter holds the reset of a restored increment. After a restart of its peers, node 1
// returns to a copy that has the same value without that reset. The original then arrives.
inline std::string restart_precedes_old_copies() {
  EngineWorld world(3);
  world.run(kSecondTicks);
  world.cut({{0}, {1}, {2}});
  redis(world, 0, "incrby n 1");
  redis(world, 1, "incrby n 10");
  world.run(2 * kSecondTicks);
  const std::vector<EngineWorld::Backup> copies{world.back_up(0), world.back_up(1)};
  for (const std::size_t node : {0U, 1U}) world.crash(node);
  world.damage(0);
  world.wipe(1);
  world.heal();
  for (const std::size_t node : {0U, 1U}) world.start(node);
  world.run(5 * kSecondTicks);
  REQUIRE(redis(world, 2, "get n; del n") == "1; 1");
  const auto return_to_copy = [&](std::size_t node) {
    world.run(5 * kSecondTicks);
    world.crash(node);
    world.restore(node, copies[node]);
    world.start(node);
  };
  return_to_copy(1);
  world.run(5 * kSecondTicks);
  redis(world, 2, "set x v; del x");  // its collection causes a checkpoint without unstable dots
  for (const std::size_t node : {0U, 2U}) {
    world.run(5 * kSecondTicks);
    world.stop(node);
    world.start(node);
  }
  return_to_copy(1);
  return_to_copy(0);
  world.cut({{0, 1}, {2}});
  return wrong_read(world, "get n", "10");
}

// An old copy delivers an increment that has been restored. `ticks` after it starts, `deleter` is
// isolated and deletes the counter. It has seen the original, the restored increment or both.
inline std::string delete_follows_old_copy(std::size_t deleter, int ticks) {
  EngineWorld world(3);
  world.run(kSecondTicks);
  redis(world, 0, "incrby shared 100; incrby busy 100");
  world.run(kSecondTicks);
  world.cut({{0}, {1, 2}});
  world.run(kSecondTicks);
  redis(world, 0, "incrby own 3; incrby shared 3; incrby busy 3");
  world.run(2 * kSecondTicks);
  const EngineWorld::Backup copy = world.back_up(0);
  world.crash(0);
  world.damage(0);
  world.heal();
  world.start(0);
  world.run(5 * kSecondTicks);
  world.crash(0);
  world.restore(0, copy);
  world.start(0);
  world.run(ticks);
  world.cut({{deleter}, {1 - deleter, 2}});
  redis(world, 1 - deleter, "incrby busy 10");
  redis(world, deleter, "del own; del shared; del busy");
  world.run(kSecondTicks);
  world.heal();
  world.run(5 * kSecondTicks);
  for (std::size_t node = 0; node < 3; ++node) {
    const std::string rest = redis(world, node, "exists own; exists shared; get busy");
    if (rest != "0; 0; 10") return "after " + std::to_string(ticks) + " ticks: " + rest;
  }
  return "";
}
inline std::string delete_meets_original(std::size_t deleter) {
  std::string problems;
  for (int ticks = 0; ticks < 20; ++ticks) problems += delete_follows_old_copy(deleter, ticks);
  return problems;
}

// A restored element of a remove-wins set is removed. Its tombstone stays, and the marker must not.
inline std::string restored_element_is_removed(const std::string& removal) {
  EngineWorld world(3);
  world.run(kSecondTicks);
  world.cut({{0}, {1, 2}});
  world.run(kSecondTicks);
  REQUIRE(redis(world, 0, "rw.add s x") == "1");
  world.run(2 * kSecondTicks);
  const auto copy = world.back_up(0);
  world.crash(0);
  world.damage(0);
  world.heal();
  world.start(0);
  world.run(5 * kSecondTicks);
  REQUIRE(redis(world, 1, removal) == "1");
  world.run(10 * kSecondTicks);
  if (world.engine(1).expires()) return "the marker stays";
  world.crash(0);
  world.restore(0, copy);
  world.start(0);
  world.run(10 * kSecondTicks);
  return redis(world, 1, "rw.has s x") == "0" ? "" : "the original addition returns";
}

// Two replicas have salvaged the same register. `meanwhile` runs once they have started.
inline std::string restore_one_register(const std::function<void(EngineWorld&)>& meanwhile) {
  EngineWorld world(3);
  world.run(kSecondTicks);
  world.cut({{0, 1}, {2}});
  world.run(kSecondTicks);
  redis(world, 0, "set a 0 ex 1000");
  redis(world, 1, "set b 1 ex 1000");
  world.run(2 * kSecondTicks);
  for (const std::size_t node : {0U, 1U}) {
    world.crash(node);
    world.damage(node);
  }
  world.heal();
  for (const std::size_t node : {0U, 1U}) world.start(node);
  meanwhile(world);
  world.run(5 * kSecondTicks);
  const std::string values = redis(world, 2, "get a; get b; persist a; persist b");
  if (values != "0; 1; 1; 1") return "restored: " + values;
  const Reply log = world.get(0, ConflictsRequest{});
  return std::get<ConflictsResult>(log.body).conflicts.empty() ? "" : "it conflicts with itself";
}

inline std::string replicas_restore_one_register() {
  return restore_one_register([](EngineWorld& /*world*/) {});
}

// A member changes its address with every tick, so no heartbeat is settled.
inline std::string replicas_restore_during_member_change() {
  for (int delay = 0; delay < 40; delay += 2) {
    std::string wrong = restore_one_register([&](EngineWorld& world) {
      world.run(delay);
      for (int tick = 0; tick < 50; ++tick) {
        world.submit(2, MemberChangeRequest{.action = MemberChangeRequest::Action::kUpdate,
                                            .member = EngineWorld::id(2),
                                            .peer = "moved:" + std::to_string(3000 + tick)});
        world.run(1);
      }
    });
    if (!wrong.empty()) return wrong;
  }
  return "";
}

// Node 0 restores two registers. Only node 1 has salvaged their later expiry times.
inline std::string expiry_follows_restored_register() {
  EngineWorld world(3);
  world.run(kSecondTicks);
  world.cut({{0, 1}, {2}});
  world.run(kSecondTicks);
  redis(world, 0, "set kept v ex 1000; set expiring v");
  world.run(2 * kSecondTicks);
  world.crash(0);
  REQUIRE(redis(world, 1, "persist kept; expire expiring 1000") == "1; 1");
  world.run(2 * kSecondTicks);
  world.crash(1);
  world.heal();
  for (const std::size_t node : {0U, 1U}) {
    world.damage(node);
    world.start(node);
  }
  world.run(5 * kSecondTicks);
  const std::string replies = redis(world, 2, "pttl kept; persist expiring");
  return replies == "-1; 1" ? "" : replies;
}

// A client shortens a restored TTL. The replica then returns to a copy with the salvaged rows.
inline std::string register_is_restored_again() {
  EngineWorld world(3);
  world.run(kSecondTicks);
  world.cut({{0}, {1, 2}});
  redis(world, 0, "set k v ex 1000");
  world.run(2 * kSecondTicks);
  world.crash(0);
  world.damage(0);
  const EngineWorld::Backup copy = world.back_up(0);
  world.heal();
  world.start(0);
  world.run(5 * kSecondTicks);
  REQUIRE(redis(world, 2, "expire k 100") == "1");
  world.crash(0);
  world.restore(0, copy);
  world.start(0);
  world.run(5 * kSecondTicks);
  const auto ttl = std::stoll(redis(world, 2, "pttl k"));
  return ttl > 0 && ttl < 100'000 ? "" : "the TTL is " + std::to_string(ttl);
}

// A member leaves while the other one has not opened the Raft log of the keyspaces.
inline std::string member_leaves_before_log_opens() {
  EngineWorld world(2);
  world.run(kSecondTicks);
  world.engine(0).want_log();
  world.run(kSecondTicks);
  world.submit(0, MemberChangeRequest{.action = MemberChangeRequest::Action::kRemove,
                                      .member = EngineWorld::id(1)});
  const auto is_removed_after = [&](int ticks) {
    world.run(ticks);
    return world.engine(0).members().group().find(EngineWorld::id(1))->standing ==
           Standing::kRemoved;
  };
  if (is_removed_after(2 * kSecondTicks)) return "a possible voter was removed";
  world.engine(0).await({EngineWorld::id(0)}, true);
  return is_removed_after(2 * kSecondTicks) ? "" : "it stays although it is no voter";
}

// A listener misses a changed heartbeat, and then receives the short form that repeats it.
inline std::string short_heartbeat_follows_lost_one() {
  Beats speaker(10, 8), listener(10, 8);
  Beat beat;
  listener.heard({1}, std::get<Beat>(speaker.say({2}, beat)));
  beat.vector.raise({{1}, 1}, {5});
  speaker.say({2}, beat);
  const Beat* heard = listener.heard({1}, std::get<Still>(speaker.say({2}, beat)));
  return heard == nullptr ? "" : "it repeats the older heartbeat";
}

// A joiner has a tombstone that node 2 lacks, and restarts before it has the member list.
inline std::string joiner_restarts_without_members() {
  EngineWorld world(3);
  world.put(0, "k", "v");
  world.run(20);
  world.crash(2);
  world.erase(0, "k");
  world.run(3 * kSecondTicks);
  const std::size_t joiner = world.newcomer_like(0);
  world.cut({{0, 1}, {joiner}});
  world.start(joiner);
  world.run(20);
  world.crash(joiner);
  world.start(joiner);
  world.run(kSecondTicks);
  return world.status(joiner).tombstones == 1 ? "" : "the tombstone is gone";
}

}  // namespace capstan::ap::test
