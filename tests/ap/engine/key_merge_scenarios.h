// Directed histories in which a sync merges a key. Each returns what went wrong, or nothing.
#pragma once

#include <doctest/doctest.h>

#include <algorithm>
#include <cstddef>
#include <memory>
#include <string>
#include <variant>
#include <vector>

#include "tests/ap/engine/late_write_scenarios.h"
#include "tests/ap/engine/renewal_scenarios.h"

namespace capstan::ap::test {

// A sync then splits each key with more than a few elements.
inline void use_small_slices(EngineWorld& world) {
  world.sync_slice_bytes = 100;
  for (std::size_t node = 0; node < 3; ++node) {
    world.stop(node);
    world.start(node);
  }
  world.run(2 * kSecondTicks);
}

// Node 2 has staged a key in parts, and is isolated again.
inline void stage_parts(EngineWorld& world, const std::string& missed, int fields = 20) {
  world.run(kSecondTicks);
  world.cut({{0, 1}, {2}});
  world.run(kSecondTicks);
  for (int i = 0; i < fields; ++i) redis(world, 0, "hset h f" + std::to_string(i) + " v");
  redis(world, 0, missed);
  world.hold_checkpoints(2, true);
  world.heal();
  world.run(std::max(kSecondTicks, fields));
  world.cut({{0, 1}, {2}});
}

// Node 2 then merges one part in each tick.
inline void begin_merge(EngineWorld& world) {
  world.hold_checkpoints(2, false);
  world.slow_jobs(2, true);
  while (world.store(2).disk->work()) continue;
}

inline void checkpoint_first_parts(EngineWorld& world) {
  world.run(2);
  world.submit(2, DefragmentRequest{});
  world.run(2);
}

// The receiver has concurrent writes, and the TTL of one side passes before the merge. A checkpoint
// holds none of the parts, or the first ones.
inline std::string crash_between_parts() {
  struct History {
    std::string sender, receiver_at_last, expected;
  };
  const std::vector<History> histories = {{"hincrby h n 5", "exists h", "62; 16 1"},
                                          {"expire h 3", "exists h", "2; 1 1"},
                                          {"hincrby h n 5", "pexpire h 5", "61; 5 nil"}};
  for (const auto& [sender, receiver_at_last, expected] : histories) {
    for (int variant = 0; variant < 24; ++variant) {
      EngineWorld world(3);
      use_small_slices(world);
      redis(world, 0, "hincrby h n 10");
      stage_parts(world, sender, 60);
      redis(world, 2, "hincrby h n 1; hset h own 1");
      world.run(3 * kSecondTicks);
      redis(world, 2, receiver_at_last);
      begin_merge(world);
      if (variant % 2 == 1) checkpoint_first_parts(world);
      world.hold_checkpoints(2, true);
      world.run(variant);
      world.crash(2);
      world.hold_checkpoints(2, false);
      world.start(2);
      world.slow_jobs(2, false);
      world.run(3 * kSecondTicks);
      const std::string read = "hlen h; hmget h n own";
      if (const std::string got = redis(world, 2, read); got != expected) {
        return "node 2 reads " + got + " after " + std::to_string(variant) + " ticks";
      }
      if (std::string wrong = expect_everywhere(world, read, expected); !wrong.empty())
        return wrong;
    }
  }
  return "";
}

// Node 2 restarts with a fast clock and writes. A peer reveals the wrong clock between two parts of
// a key. A sync can hold a key twice, so a correction could concern that key.
inline std::string clock_is_corrected_between_parts() {
  EngineWorld world(3);
  use_small_slices(world);
  redis(world, 0, "hset h first v");
  stage_parts(world, "hset h last v", 4000);
  begin_merge(world);
  world.run(10);  // an earlier checkpoint precedes that of the sync
  world.crash(2);
  world.set_clock_error(2, 10'800 * kSecond);
  world.start(2);
  redis(world, 2, "set other early");
  world.heal();
  world.run(3 * kSecondTicks);
  if (!world.engine(2).fingerprint().provisional) return "the correction has not waited";
  world.slow_jobs(2, false);
  redis(world, 0, "set other late");
  return expect_everywhere(world, "hlen h; get other", "4002; late");
}

// Only node 0 has renewed the strings r<N> and the hashes h<N>, which expire soon elsewhere. Node 2
// stages a tenth of these renewals, and then loses node 0.
inline constexpr std::size_t kRenewedKeys = 100, kRenewedValueBytes = 1000;
inline void interrupt_sync_of_renewals(EngineWorld& world) {
  use_small_slices(world);
  const std::string value(kRenewedValueBytes, 'v');
  const auto for_each_key = [](const auto& run) {
    for (std::size_t i = 0; i < kRenewedKeys; ++i) run((i % 2 ? "h" : "r") + std::to_string(i));
  };
  for_each_key([&](const std::string& key) {
    redis(world, 0, (key[0] == 'h' ? "hset " + key + " f " : "set " + key + " ") + value);
    redis(world, 0, "expire " + key + " 8");
  });
  world.run(kSecondTicks);
  world.cut({{0}, {1, 2}});
  world.run(kSecondTicks);
  for_each_key([&](const std::string& key) { redis(world, 0, "expire " + key + " 900"); });
  for (int i = 0; i < 500; ++i) redis(world, 0, "set k" + std::to_string(i) + " v");
  int slices = 0;
  world.on_send = [&](std::size_t from, const Message& message) {
    slices += from == 0 && std::holds_alternative<SyncSlice>(message.body) ? 1 : 0;
  };
  world.cut({{0, 2}, {1}});
  for (int tick = 0; tick < 4 * kSecondTicks && slices < 40; ++tick) world.run(1);
  world.on_send = {};
  REQUIRE((slices >= 40 && redis(world, 2, "exists k0") == "0"));
  world.cut({{0}, {1, 2}});
}

// The node frees the values that the staged sync does not need, also after a restart.
inline std::string source_of_sync_is_away() {
  EngineWorld world(3);
  interrupt_sync_of_renewals(world);
  const std::string large(kRenewedKeys * kRenewedValueBytes, 'v');
  for (const bool restarts : {false, true}) {
    if (restarts) {
      world.stop(2);
      world.start(2);
    }
    world.cut({{0}, {1}, {2}});
    redis(world, 2, "set expires " + large + " ex 1");
    world.run(15 * kSecondTicks);
    const std::size_t values =
        (stored_cell_bytes(world, 2) - stored_cell_bytes(world, 1)) / kRenewedValueBytes;
    if (values == 0 || values > kRenewedKeys / 4) return std::to_string(values) + " values stay";
  }
  world.heal();
  world.run_until_equal(60 * kSecondTicks);
  for (std::size_t i = 0; i < kRenewedKeys; ++i) {
    const std::string number = std::to_string(i);
    const std::string value = redis(world, 2, i % 2 ? "hget h" + number + " f" : "get r" + number);
    if (value.size() != kRenewedValueBytes) return "a renewed key reads " + value;
  }
  world.run(10 * kSecondTicks);
  return world.status(2).tombstones == 0 ? "" : "a reservation stays";
}

inline std::string source_of_sync_is_lost() {
  EngineWorld world(3);
  interrupt_sync_of_renewals(world);
  world.crash(0);
  world.wipe(0);
  world.heal();
  world.start(0);
  world.run(25 * kSecondTicks);
  for (std::size_t node = 0; node < 3; ++node) {
    if (world.status(node).tombstones > 0) return "node " + std::to_string(node) + " has garbage";
  }
  const ReplicaProgress progress = world.engine(2).progress();
  return progress.received == progress.announced ? "" : "the sync stays staged";
}

// A node on a new disk crashes before a checkpoint has recorded the end of its full sync, so it
// merges that sync again. It has received a later write meanwhile, and reaches no peer.
inline std::string full_sync_is_merged_again() {
  for (int ticks = 1; ticks < 5; ++ticks) {
    EngineWorld world(3);
    use_small_slices(world);
    redis(world, 0, "rw.add w kept again; rw.rem w again");
    for (int i = 0; i < 10; ++i) redis(world, 0, "set k" + std::to_string(i) + " v");
    world.run(5 * kSecondTicks);
    world.crash(2);
    world.wipe(2);
    world.start(2);
    world.hold_checkpoints(2, true);
    world.run(2 * kSecondTicks);
    world.slow_jobs(2, true);
    world.hold_checkpoints(2, false);
    world.run(ticks);
    world.hold_checkpoints(2, true);
    world.slow_jobs(2, false);
    world.run(kSecondTicks);
    redis(world, 0, "rw.add w again");
    world.run(kSecondTicks);
    world.cut({{0, 1}, {2}});
    world.crash(2);
    world.hold_checkpoints(2, false);
    world.start(2);
    world.run(kSecondTicks);
    if (std::string wrong = expect_everywhere(world, "rw.members w", "again kept");
        !wrong.empty()) {
      return wrong + " after " + std::to_string(ticks) + " ticks";
    }
  }
  return "";
}

// The cluster has collected the fields that a DEL and an HDEL had seen. Only those win over the
// earlier writes of an import.
inline std::string import_follows_collected_delete() {
  for (const std::size_t slice_bytes : {kSyncSliceBytes, 1uz}) {
    EngineWorld world(3);
    isolate_first(world);
    redis(world, 0, "hset h deleted late removed late unseen late");
    const FormerStore store(world, 0);
    replace_disk_of(world, 0);
    redis(world, 1, "hset h deleted 1 removed 1 other 1");
    redis(world, 1, "hdel h removed");
    redis(world, 1, "del h");
    world.run(5 * kSecondTicks);
    REQUIRE(store.import(world, 1, slice_bytes) == Reason::kNone);
    if (world.status(1).returned > 0) return "the node reports a revived value";
    std::string wrong = expect_everywhere(world, "hgetall h", "unseen late");
    if (!wrong.empty()) return wrong;
    const Reply log = world.get(2, ConflictsRequest{});
    if (std::get<ConflictsResult>(log.body).total != 2) return "the log lacks a discarded field";
  }
  return "";
}

// Heals, and checks that each node whose reply to `read` changes announces a change of contents.
inline std::string unannounced_change(EngineWorld& world, const std::string& read) {
  std::vector<std::string> before;
  std::vector<std::unique_ptr<WatchStream>> streams;
  for (std::size_t node = 0; node < 3; ++node) {
    before.push_back(redis(world, node, read));
    streams.push_back(world.engine(node).watch({.ready = [] {}, .key_events = true}));
    streams.back()->create({.range = {"k", ""}});
  }
  world.run(2);
  world.heal();
  world.run(5 * kSecondTicks);
  for (std::size_t node = 0; node < 3; ++node) {
    std::string last;
    while (const auto message = streams[node]->next()) {
      for (const WatchEvent& event : message->events) {
        if (event.kv.value != "expire" && event.kv.value != "persist") last = event.kv.value;
      }
    }
    const bool has_changed = redis(world, node, read) != before[node];
    const bool exists = redis(world, node, "exists k") == "1";
    if (has_changed && (last.empty() || (last == "del" || last == "expired") == exists)) {
      return read + " has changed on node " + std::to_string(node) + " after '" + last + "'";
    }
  }
  return "";
}

// For each type, a DEL removes a part of a key, and a renewal restores a key.
inline std::string heal_is_announced() {
  struct Type {
    std::string first, second, read;
  };
  const std::vector<Type> types = {
      {"hset k a 1", "hset k b 1", "hgetall k"},    {"hincrby k n 1", "hincrby k n 2", "hgetall k"},
      {"sadd k a", "sadd k b", "smembers k"},       {"zadd k 1 a", "zadd k 2 b", "zrange k 0 -1"},
      {"rpush k a", "rpush k b", "lrange k 0 -1"},  {"pfadd k a", "pfadd k b", "pfcount k"},
      {"rw.add k a", "rw.add k b", "rw.members k"}, {"set k a", "set k b", "get k"},
      {"incrby k 1", "incrby k 2", "get k"}};
  for (const auto& [first, second, read] : types) {
    for (const bool restores : {false, true}) {
      EngineWorld world(3);
      redis(world, 0, first + "; expire k " + (restores ? "2" : "900"));
      world.run(20);
      world.cut({{0, 1}, {2}});
      redis(world, 0, restores ? "expire k 900" : second);
      if (!restores) redis(world, 2, "del k");
      world.run(4 * kSecondTicks);
      if (std::string wrong = unannounced_change(world, read); !wrong.empty()) return wrong;
    }
  }
  return "";
}

}  // namespace capstan::ap::test
