// Directed histories of keys on corrupted or removed members. Each returns its first wrong result.
#pragma once

#include <doctest/doctest.h>

#include <cstddef>
#include <initializer_list>
#include <string>
#include <variant>
#include <vector>

#include "ap/gossip/members.h"
#include "ap/key/stored_key.h"
#include "ap/replica/key_ledger.h"
#include "core/storage/memory_base.h"
#include "core/storage/read_only_base.h"
#include "core/storage/table_snapshot.h"
#include "tests/ap/engine/redis_text.h"
#include "tests/ap/engine/renewal_scenarios.h"

namespace capstan::ap::test {

inline void corrupt(EngineWorld& world, std::size_t node) {
  world.crash(node);
  world.damage(node);
}

// Only two corrupted members have the key. Either of them can restore it first.
inline std::string salvaged_persist_meets_salvaged_ttl() {
  for (const std::size_t writer : {0U, 1U}) {
    EngineWorld world(3);
    world.cut({{0, 1}, {2}});
    redis(world, writer, "set k v ex 1000");
    world.run(kSecondTicks);
    world.cut({{0}, {1}, {2}});
    redis(world, 1 - writer, "persist k");
    world.run(kSecondTicks);
    for (const std::size_t node : {0U, 1U}) corrupt(world, node);
    for (const std::size_t node : {0U, 1U}) world.start(node);
    world.heal();
    world.run(5 * kSecondTicks);
    if (std::string wrong = expect_everywhere(world, "get k; pttl k", "v; -1"); !wrong.empty()) {
      return wrong;
    }
  }
  return "";
}

// The second salvage joins a TTL with a field that arrived after its deadline.
inline std::string salvaged_ttl_meets_later_field() {
  EngineWorld world(3);
  world.cut({{0}, {1}, {2}});
  redis(world, 0, "hset h early 1; pexpire h 500");
  world.run(10);
  corrupt(world, 0);
  world.run(kSecondTicks);
  redis(world, 1, "hset h late 2");
  world.cut({{0, 1}, {2}});
  world.start(0);
  world.run(3 * kSecondTicks);
  corrupt(world, 0);
  world.start(0);
  world.heal();
  world.run(5 * kSecondTicks);
  return expect_everywhere(world, "hgetall h", "late 2");
}

// The counter expires and starts again on node 0, while node 2 has renewed it.
inline std::string salvaged_counter_meets_renewal() {
  EngineWorld world(3);
  redis(world, 0, "incrby n 2; pexpire n 500");
  world.run(20);
  world.cut({{0}, {1, 2}});
  redis(world, 2, "persist n");
  world.run(kSecondTicks);
  redis(world, 0, "incrby n 8");
  world.run(kSecondTicks);
  corrupt(world, 0);
  world.start(0);
  return expect_everywhere(world, "get n", "10");
}

// Only the corrupted node has a delete, and the others have incremented again. No replica has kept
// the total that the delete had seen, so only the salvaged key can tell it.
inline std::string salvaged_delete_splits_counter() {
  struct Counter {
    std::string add, read, expected;
  };
  const std::initializer_list<Counter> counters = {
      {"incrby k", "get k", "6"},
      {"hset k old v; hincrby k new 9; hincrby k n", "hgetall k", "n 6 new 18 old v"},
      {"zincrby k 0 m; zincrby k", "zscore k m", "6"}};
  for (const auto& [add, read, expected] : counters) {
    const auto increment = [&](EngineWorld& world, const char* by) {
      redis(world, 0, add + " " + by + (add.starts_with('z') ? " m" : ""));
      world.run(kSecondTicks);
    };
    EngineWorld world(3);
    if (add.starts_with('h')) redis(world, 0, "hset k gone v; hincrby k gone_too 1");
    increment(world, "1");
    world.cut({{0, 1}, {2}});
    redis(world, 2, "del k");
    world.get(2, DefragmentRequest{});  // starts a checkpoint
    increment(world, "2");
    increment(world, "4");
    corrupt(world, 2);
    world.start(2);
    if (std::string wrong = expect_everywhere(world, read, expected); !wrong.empty()) return wrong;
  }
  return "";
}

// Two corrupted members have an increment, and the one that restores first has deleted it.
inline std::string salvaged_delete_precedes_salvaged_increment() {
  for (const std::string add : {"incrby k 5", "hincrby k n 5", "zincrby k 5 m"}) {
    EngineWorld world(3);
    world.cut({{0, 1}, {2}});
    redis(world, 1, add);
    world.run(2 * kSecondTicks);
    corrupt(world, 1);
    REQUIRE(redis(world, 0, "del k") == "1");
    world.run(2 * kSecondTicks);
    corrupt(world, 0);
    world.heal();
    for (const std::size_t node : {0U, 1U}) world.start(node);
    world.run(5 * kSecondTicks);
    const auto log = std::get<ConflictsResult>(world.get(0, ConflictsRequest{}).body);
    if (redis(world, 2, "exists k") == "1" && log.conflicts.empty())
      return add + " returns unlisted";
  }
  return "";
}

// Only corrupted members have the last increments of a removed one. The first has one fewer.
inline std::string removed_members_increments_are_salvaged() {
  for (const bool both_have_them : {false, true}) {
    EngineWorld world(4);
    const std::string add = "incrby n 5; hincrby h f 5; zincrby z 0.5 m; sadd s m";
    redis(world, 3, add);
    world.run(kSecondTicks);
    world.cut({{0, 1, 3}, {2}});
    redis(world, 3, add);
    world.run(kSecondTicks);
    if (!both_have_them) world.cut({{0}, {1, 3}, {2}});
    redis(world, 3, add);
    world.run(2 * kSecondTicks);
    world.crash(3);
    for (const std::size_t node : {0U, 1U}) corrupt(world, node);
    world.heal();
    for (const std::size_t node : {0U, 1U}) world.start(node);
    world.run(kSecondTicks);
    world.get(2, MemberChangeRequest{.action = MemberChangeRequest::Action::kRemove,
                                     .member = EngineWorld::id(3)});
    world.run(5 * kSecondTicks);
    for (const std::size_t node : {0U, 1U, 2U}) {
      std::string read = redis(world, node, "get n; hget h f; zscore z m; scard s");
      if (read != "15; 15; 1.5; 1") return read;
    }
  }
  return "";
}

// A delete has seen the first two of a node's three increments.
inline std::string delete_cuts_growing_counter() {
  EngineWorld world(2);
  const auto increment = [&] {
    const DataRequest add{{"hincrby", "k", "n", "1"}};
    return world.get(0, TxnRequest{{}, {{add}}, {}, true}).write_id;
  };
  const WriteId first = increment();
  increment();
  world.run(kSecondTicks);
  world.cut({{0}, {1}});
  const WriteId last = increment();
  redis(world, 1, "del k");
  world.heal();
  world.run(2 * kSecondTicks);
  const FatesRequest all{{{first.actor, {first.sequence.value - 1}, last.sequence}}};
  const std::vector<FatesResult::Run> expected{{WriteFate::kSuperseded, 2},
                                               {WriteFate::kMerged, 1}};
  return std::get<FatesResult>(world.get(0, all).body).runs == expected ? "" : "wrong statuses";
}

// The visible cells and the garbage of all keys.
inline std::size_t stored_cells(EngineWorld& world, std::size_t node) {
  const auto rows = world.engine(node).snapshot();
  REQUIRE(rows);
  const ViewedBase base(**rows);
  std::size_t count = 0;
  each_stored_key(Table(base), {}, {}, [&](const StoredKey& key) {
    const auto all = [](const CellSummary& /*summary*/) { return true; };
    key.cells().scan({}, all, [&](ByteView, const KeyCell&) { return ++count > 0; });
    return true;
  });
  return count;
}

// No version vector covers a restored increment. Its key then gets each kind of garbage twice, and
// only the cell of the increment may stay. That cell goes once an old copy delivers the original.
inline std::string garbage_follows_restored_increment() {
  for (const std::string garbage :
       {"hset k a v b v; hdel k a b n", "hset k a v; hincrby k b 1; del k",
        "hset k a v; pexpire k 100", "del k; rw.add k a; rw.add k b; rw.rem k a; del k"}) {
    EngineWorld world(3);
    world.cut({{0}, {1, 2}});
    redis(world, 0, "hincrby k n 1");
    world.run(2 * kSecondTicks);
    const EngineWorld::Backup copy = world.back_up(0);
    corrupt(world, 0);
    world.heal();
    world.start(0);
    world.run(5 * kSecondTicks);
    REQUIRE(redis(world, 1, "hget k n") == "1");
    for (const std::size_t writer : {1U, 2U}) {
      redis(world, writer, garbage);
      world.run(15 * kSecondTicks);
    }
    const auto leftovers = [&](std::size_t expected) -> std::string {
      for (const std::size_t node : {0U, 1U, 2U}) {
        const std::size_t cells = stored_cells(world, node);
        if (cells != expected) return garbage + " leaves " + std::to_string(cells) + " cells";
      }
      return expect_everywhere(world, "exists k", "0");
    };
    if (std::string wrong = leftovers(1); !wrong.empty()) return wrong;
    world.crash(0);
    world.restore(0, copy);
    world.start(0);
    world.run(15 * kSecondTicks);
    if (std::string wrong = leftovers(0); !wrong.empty()) return "with the original, " + wrong;
  }
  return "";
}

// Its directory can still be imported or copied, and an absent member lacks the delete.
inline std::string removed_member_keeps_tombstone() {
  EngineWorld world(4);
  redis(world, 0, "set k v");
  world.run(kSecondTicks);
  world.cut({{0, 1, 2}, {3}});
  redis(world, 0, "del k");
  world.run(kSecondTicks);
  world.submit(1, MemberChangeRequest{.action = MemberChangeRequest::Action::kRemove,
                                      .member = EngineWorld::id(0)});
  world.run(10 * kSecondTicks);
  if (world.engine(0).members().standing() != Standing::kRemoved) return "it was not removed";
  return world.engine(0).rows().get(Space::kCell, "k") ? "" : "it has collected the delete";
}

// A sync drops each kind of garbage, or replaces a hidden tombstone. The element is then rewritten.
inline std::string ledger_keeps_dropped_writes() {
  const Actor writer{{1}, 1}, other{{3}, 1};
  const Dot write{writer, {1}};
  const KeyCell value{{{{2}, write}, {}, false, "v"}, {}}, tombstone{{{{2}, write}, {}, true}, {}};
  KeyCell increment, removal;
  increment.slots.push_back({writer, {1}, {1}});
  removal.slots.push_back({writer, {1}, {1}, {1}});
  const KeyCell winner{{{{4}, {other, {1}}}, {}, false, "w"}, {}};
  const std::initializer_list<std::pair<KeyCell, KeyCell>> changes = {
      {value, {}}, {increment, {}}, {removal, {}}, {tombstone, winner}};
  for (const auto& [before, after] : changes) {
    const capstan::MemoryBase base;
    Table table(base);
    Books books(table);
    StoredKey key(table, kKeySpace, "k");
    key.rules().load_head({[&] {
                             KeyHead::Writers writers;
                             writers.push_back({writer, {2}, {}, {1}});
                             writers.push_back({other, {1}});
                             return writers;
                           }(),
                           {}},
                          {});
    key.rules().load_cell("hf", after);
    VersionVector saw;
    saw.raise(after.empty() ? writer : other, {2});
    const DotSpans visible = key.head().visible();
    KeyLedger ledger(books, key, visible, visible, other.node);
    ledger.replaced({"hf", before}, after, &saw, true);
    ledger.replaced({"hf", {}}, winner, &saw, true);
    bool is_listed = books.fate(write) != WriteFate::kNowhere;
    books.for_each_collected([&](const Dot& dot) { is_listed |= dot == write; });
    if (!is_listed) return "a write has no status";
  }
  return "";
}

}  // namespace capstan::ap::test
