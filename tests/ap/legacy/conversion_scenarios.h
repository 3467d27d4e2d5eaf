// Directed histories of engines that convert their rows into keys (ap/legacy/legacy.h). Each
// returns what went wrong, or nothing.
#pragma once

#include <algorithm>
#include <cstddef>
#include <set>
#include <string>
#include <variant>
#include <vector>

#include "ap/wire/packed.h"
#include "crdt/key/key.h"
#include "tests/ap/engine/ledger_status.h"
#include "tests/ap/engine/renewal_scenarios.h"

namespace capstan::ap::test {

// Three engines at cluster version 4. They convert their stores after upgrade().
struct RowWorld : KeyLayout, EngineWorld {
  RowWorld() : EngineWorld(3, Durability::kSync, SIZE_MAX, ClusterVersion::k4) {}

  void upgrade(int ticks = 20) {
    cluster_version = ClusterVersion::k5;
    run(ticks);
  }
};

inline std::string marks_meet_renewal_after_conversion() {
  RowWorld world;
  const std::string renew = "expire h 3600; expire n 3600; expire s 3600";
  redis(world, 0, "hset h a 1; hincrby h b 2; incrby n 5; set s v; expire h 1; expire n 1");
  redis(world, 0, "expire s 1");
  world.run(50);
  world.cut({{0, 1}, {2}});
  redis(world, 2, renew);
  world.run(4 * kSecondTicks);
  world.upgrade();
  if (redis(world, 0, "exists h n s") != "0") return "the conversion has revived a key";
  return expect_everywhere(world, "hgetall h; get n; get s", "a 1 b 2; 5; v");
}

// A TTL reaches node 2 after its deadline, and spares only the oldest element, which node 2 has
// added again. Node 1 has renewed the set.
inline std::string older_element_survives_expiry() {
  RowWorld world;
  redis(world, 2, "sadd s a; sadd s b");
  world.run(kSecondTicks);
  world.cut({{0, 2}, {1}});
  redis(world, 1, "expire s 3600");
  world.cut({{0}, {1}, {2}});
  redis(world, 2, "sadd s a");
  redis(world, 0, "pexpire s 5");
  world.cut({{0, 2}, {1}});
  world.run(kSecondTicks);
  world.upgrade();
  return expect_everywhere(world, "smembers s", "a b");
}

// Node 0 adds `a` before and after `b`, and both expire there. Node 2 renews the set and removes
// the first `a`. They meet without node 1, so the mark of the second `a` stays.
inline void expire_around_kept_write(RowWorld& world, bool renews_twice) {
  redis(world, 0, "sadd s a; sadd s b; pexpire s 2000");
  redis(world, 0, "hincrby h a 1; hincrby h b 2; pexpire h 2000");
  world.run(50);
  world.cut({{0, 1}, {2}});
  redis(world, 2, "expire s 3600; expire h 3600");
  redis(world, 0, "sadd s a; hincrby h a 10");
  world.run(50);
  world.cut({{0}, {1}, {2}});
  if (renews_twice) redis(world, 1, "expire s 3600; expire h 3600");
  world.run(3 * kSecondTicks);
  redis(world, 2, "srem s a; hdel h a");
  world.cut({{0, 2}, {1}});
  world.run(2 * kSecondTicks);
  world.upgrade();
}

inline std::string kept_write_amid_expired_ones() {
  RowWorld world;
  expire_around_kept_write(world, false);
  return expect_everywhere(world, "smembers s; hgetall h", "b; b 2");
}

// Node 1 has renewed the key too, and holds the second `a`.
inline std::string second_renewal_after_conversion() {
  RowWorld world;
  expire_around_kept_write(world, true);
  return expect_everywhere(world, "smembers s; hgetall h", "a b; a 10 b 2");
}

// The counter expires on nodes 1 and 2, and begins again on node 2. Node 0 has renewed it, and
// restores the old increments on node 2. A later TTL replaces both, while node 1 keeps its mark.
inline std::string restored_write_has_later_ttl() {
  RowWorld world;
  redis(world, 0, "incrby n 5; pexpire n 1500");
  world.run(50);
  world.cut({{0}, {1, 2}});
  redis(world, 0, "incrby n 2; expire n 3600");
  world.run(3 * kSecondTicks);
  world.cut({{0}, {1}, {2}});
  redis(world, 2, "incrby n 1; expire n 600");
  world.cut({{0, 2}, {1}});
  world.run(2 * kSecondTicks);
  redis(world, 2, "expire n 7200");
  world.run(50);
  world.upgrade();
  return expect_everywhere(world, "get n", "8");
}

// Node 0 keeps its actor. If it reused the positions of its rows, the pops on node 2 would take
// new elements.
inline std::string list_grows_after_conversion() {
  RowWorld world;
  redis(world, 0, "rpush l a b c d e f g h i j");
  world.run(kSecondTicks);
  world.upgrade(kSecondTicks);
  world.cut({{0, 1}, {2}});
  redis(world, 0, "lpop l 10; rpush l 1 2");
  world.run(5);
  redis(world, 2, "lpop l 10");
  return expect_everywhere(world, "lrange l 0 -1", "1 2");
}

// A TTL of cluster version 1 does not name the writes that it holds. Nodes 1 and 3 convert the TTL
// of node 0 with the element of node 2. The two writers meet only after that element has expired.
inline std::string ttl_of_version_1_is_converted() {
  const KeyLayout layout;
  EngineWorld world(4, Durability::kSync, SIZE_MAX, ClusterVersion::k1);
  world.run(kSecondTicks);
  world.cut({{0, 3}, {1, 2}});
  redis(world, 2, "sadd s late; expire s 6");
  redis(world, 0, "sadd s kept; expire s 3600");
  world.run(kSecondTicks);
  world.cut({{0}, {2}, {1, 3}});
  world.run(2 * kSecondTicks);
  world.cluster_version = ClusterVersion::k5;
  world.run(6 * kSecondTicks);
  world.cut({{0, 2}, {1, 3}});
  world.run(2 * kSecondTicks);
  return expect_everywhere(world, "smembers s", "kept late");
}

inline std::string unreplicated_rows_are_converted() {
  RowWorld world;
  redis(world, 0, "sadd s old gone; hset h f 1; expire h 3600");
  world.run(kSecondTicks);
  world.cut({{0, 1}, {2}});
  redis(world, 2, "sadd s new; srem s gone; persist h; rpush l a b");
  world.upgrade();
  return expect_everywhere(world, "smembers s; pttl h; lrange l 0 -1", "new old; -1; a b");
}

// A TTL reaches node 2 after its deadline. The sweep of the sealed set has only begun.
inline std::string seal_is_converted() {
  RowWorld world;
  fill_set(world, 0, "s", 6000);
  world.run(kSecondTicks);
  redis(world, 2, "sadd s late");
  redis(world, 0, "pexpire s 5");
  world.run(1);
  world.cut({{0, 1}, {2}});
  world.upgrade();
  if (redis(world, 2, "smembers s") != "late") return "the conversion has revived the set";
  return expect_everywhere(world, "sismember s m0; sismember s m999", "0; 0");
}

inline std::string deferred_delete_is_converted() {
  RowWorld world;
  fill_set(world, 0, "s", 6000);
  world.run(kSecondTicks);
  world.cut({{0, 1}, {2}});
  redis(world, 2, "sadd s late");
  redis(world, 0, "del s");
  world.upgrade();
  if (redis(world, 0, "scard s") != "0") return "the conversion has revived the set";
  return expect_everywhere(world, "smembers s", "late");
}

inline std::string edit_meets_renewal_after_conversion() {
  RowWorld world;
  redis(world, 0, "set s old ex 4");
  world.run(20);
  world.cut({{0, 1}, {2}});
  redis(world, 2, "expire s 3600");
  redis(world, 0, "append s new");
  world.upgrade();
  return expect_everywhere(world, "get s", "oldnew");
}

inline std::string second_grant_is_converted() {
  RowWorld world;
  world.get(0, LeaseGrantRequest{.ttl = 2, .id = 7});
  world.get(0, PutRequest{.key = "k", .value = "v", .lease = 7});
  world.run(5);
  world.cut({{0, 1}, {2}});
  for (int second = 0; second < 14; ++second) {
    if (second == 3) world.get(2, LeaseGrantRequest{.ttl = 2, .id = 7});
    if (second == 8) world.upgrade();
    if (second == 9) world.heal();
    world.get(0, LeaseKeepAliveRequest{7});
    world.run(kSecondTicks);
  }
  return world.read(2, "k") == "v" ? "" : "the key has expired";
}

// Node 1 gets an older, concurrent grant from a replica that has collected the revocation.
inline std::string grant_meets_converted_revocation() {
  RowWorld world;
  world.run(kSecondTicks);
  world.cut({{0, 1}, {2}});
  world.get(2, LeaseGrantRequest{.ttl = 1000, .id = 7});
  world.run(5);
  world.get(0, LeaseGrantRequest{.ttl = 1000, .id = 7});
  world.get(0, LeaseRevokeRequest{7});
  world.run(kSecondTicks);
  world.upgrade(kSecondTicks);
  world.cut({{0, 2}, {1}});
  world.run(8 * kSecondTicks);
  world.heal();
  world.run(2 * kSecondTicks);
  StatusResult status;
  world.engine(1).describe(status);
  return status.returned == 0 ? "" : "the node reports a revived value";
}

// Node 2 renews a string that expires on node 0, where a client then writes it. Only an edit loses
// the renewed value, whichever node has written that.
inline std::string replaced_strings_are_converted() {
  RowWorld world;
  std::set<std::string> edited;
  std::vector<std::string> renewals, before_deadline, after_deadline;
  for (const std::size_t writer : {0U, 1U, 2U}) {
    for (const std::string command : {"append", "setrange", "set", "del"}) {
      const std::string key = command + std::to_string(writer);
      redis(world, writer, "set " + key + " old ex 2");
      renewals.push_back("expire " + key + " 3600");
      if (command == "del") before_deadline.push_back("del " + key);
      after_deadline.push_back((command == "del" ? "set" : command) + " " + key +
                               (command == "setrange" ? " 0 new" : " new"));
      if (command == "append" || command == "setrange") edited.insert(key);
    }
  }
  world.run(kSecondTicks);
  world.cut({{0, 1}, {2}});
  for (const std::string& command : renewals) redis(world, 2, command);
  for (const std::string& command : before_deadline) redis(world, 0, command);
  world.run(5 * kSecondTicks);
  for (const std::string& command : after_deadline) redis(world, 0, command);
  world.run(10);
  world.upgrade(kSecondTicks);
  if (std::string wrong = expect_everywhere(world, "get append1", "new"); !wrong.empty())
    return wrong;
  const Reply log = world.get(1, ConflictsRequest{});
  for (const Conflict& lost : std::get<ConflictsResult>(log.body).conflicts) {
    if (edited.erase(lost.key) == 0) return "the log lists the replaced value of " + lost.key;
  }
  return edited.empty() ? "" : "the log lacks the renewed value of " + *edited.begin();
}

// Both sides of a partition revoke their own grant of a lease ID. The ledger must keep the status
// of both tombstones after their garbage collection.
inline std::string two_revocations_are_converted() {
  RowWorld world;
  world.run(kSecondTicks);
  world.cut({{0, 1}, {2}});
  for (const std::size_t node : {0UL, 2UL}) {
    world.get(node, LeaseGrantRequest{.ttl = 1000, .id = 7});
    world.get(node, LeaseRevokeRequest{7});
  }
  world.run(kSecondTicks);
  world.upgrade(kSecondTicks);
  world.heal();
  world.run(8 * kSecondTicks);
  const VersionVector written = world.engine(1).durable_vector();
  for (const auto& [actor, last] : written.entries()) {
    for (Sequence at{1}; at <= last; at = next(at)) {
      if (status_in_ledgers(world, {actor, at}) == WriteFate::kNowhere)
        return "a write has no status";
    }
  }
  return "";
}

// Node 2 has the total of a field at the edge of a delete, and the others have only a later one.
inline std::string replicas_convert_differently() {
  RowWorld world;
  for (int i = 0; i < 30; ++i) {
    std::string fields = "hset h";
    for (int n = 0; n < 200; ++n) fields += " a" + std::to_string(200 * i + n) + " v";
    redis(world, 0, fields);
  }
  redis(world, 0, "hincrby h z 10");
  world.run(kSecondTicks);
  world.cut({{0, 1}, {2}});
  world.run(1);
  redis(world, 0, "hincrby h z 1");
  redis(world, 1, "del h");
  world.run(2);
  world.upgrade();
  world.heal();
  world.run(8 * kSecondTicks);
  return expect_everywhere(world, "hgetall h", redis(world, 0, "hgetall h"));
}

// Node 2 asks for a key with marks while the others still convert a large one. Their results for
// that key could differ, so each must come with a write that publishes it.
inline std::string sync_meets_conversion() {
  RowWorld world;
  world.run(kSecondTicks);
  world.cut({{0, 1}, {2}});
  fill_set(world, 0, "a", 30'000);
  redis(world, 0, "hset z f 1; expire z 1");
  world.run(4 * kSecondTicks);
  world.upgrade(2);
  std::string wrong = "no sync has sent the key";
  bool has_failed = false;
  world.on_send = [&](std::size_t /*from*/, const Message& message) {
    if (!std::holds_alternative<SyncSlice>(message.body)) return;
    const SyncSlice slice = unpack_slice(shared_bytes(pack(message.body))).value();
    for (const CellState& item : slice.cells) {
      if (item.key != "z" || has_failed) continue;
      has_failed = std::ranges::none_of(item.state->head.writers(),
                                        [](const auto& one) { return bool(one.converted); });
      wrong = has_failed ? "a sync has sent an unpublished key" : "";
    }
  };
  const std::string differs = expect_everywhere(world, "scard a; exists z", "30000; 0");
  return differs.empty() ? wrong : differs;
}

// Node 1 gets a new disk, and takes the key from node 0. Only node 2 has marks and publishes it.
inline std::string new_disk_meets_publication() {
  RowWorld world;
  miss_renewal(world);
  world.upgrade();
  world.crash(1);
  world.wipe(1);
  world.start(1);
  world.run(3 * kSecondTicks);
  const std::string differs = expect_everywhere(world, "hgetall s", "user ann");
  return differs.empty() && own_writes(world, 1) == 0 ? "node 1 has not answered" : differs;
}

}  // namespace capstan::ap::test
