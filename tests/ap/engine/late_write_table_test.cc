// The verdict on a late write, by origin, data type, TTL and what the cluster has done meanwhile.
#include <doctest/doctest.h>

#include <array>
#include <string>

#include "ap/engine/stranded_writes.h"
#include "ap/replica/late_write.h"
#include "tests/ap/engine/late_write_scenarios.h"

namespace capstan::ap::test {
namespace {

struct LateCase {
  const char* write;      // on the absent node
  const char* meanwhile;  // in the cluster, later
  const char* read;
  const char* result;
  LateWrite::Kind kind;
  bool is_overtaken;  // by a later write to the same register, or by a removal
  Verdict verdict;
};

std::array<LateCase, 19> late_cases() {
  using enum LateWrite::Kind;
  using enum Verdict;
  return {{
      {"set k a", "", "get k", "a", kValue, false, kMerge},
      {"set k a", "set k b", "get k", "b", kValue, true, kConflict},
      {"set k a", "set k b; del k", "get k", "nil", kValue, true, kConflict},
      {"del old", "", "get old", "nil", kDelete, false, kMerge},
      {"del old", "set old b", "get old", "b", kDelete, true, kConflict},
      {"hset k f a", "", "hget k f", "a", kValue, false, kMerge},
      {"hset k f a", "hset k f b", "hget k f", "b", kValue, true, kConflict},
      {"hset k f a", "hset k f b; hdel k f", "hget k f", "nil", kValue, true, kConflict},
      {"zadd k 1 m", "", "zscore k m", "1", kValue, false, kMerge},
      {"rpush k a", "", "lindex k 0", "a", kValue, false, kMerge},
      {"incrby k 5", "", "get k", "5", kIncrement, false, kMerge},
      {"incrby k 5", "incrby k 2", "get k", "7", kIncrement, false, kMerge},
      {"sadd k m", "", "sismember k m", "1", kPresence, false, kMerge},
      {"sadd k m", "sadd k m; srem k m", "sismember k m", "1", kPresence, false, kMerge},
      {"rw.add k m", "", "rw.has k m", "1", kPresence, false, kMerge},
      {"rw.add k m", "rw.rem k other", "rw.has k m", "1", kPresence, false, kMerge},
      {"rw.add k m", "rw.rem k m", "rw.has k m", "0", kPresence, true, kConflict},
      {"rw.add k m", "rw.clear k", "rw.has k m", "0", kPresence, true, kConflict},
      {"rw.add k m", "rw.rem k m; rw.add k m", "rw.has k m", "1", kPresence, false, kMerge},
  }};
}

void check_late_case(const LateCase& row, WayBack way, int ttl) {
  INFO(std::string(row.write), ", then ", std::string(row.meanwhile), ", way ", int(way), ", TTL ",
       ttl);
  const bool has_expired = ttl == 3;
  const Verdict verdict = has_expired ? Verdict::kSuperseded : row.verdict;
  CHECK(verdict_on({.kind = row.kind,
                    .has_expired = has_expired,
                    .stamp = {2},
                    .rival = {row.is_overtaken ? 4U : 0U},
                    .may_be_removed =
                        row.is_overtaken && row.kind == LateWrite::Kind::kPresence}) == verdict);
  EngineWorld world(3);
  world.put(1, "old", "v");
  isolate_first(world);
  redis(world, 0, row.write);
  if (ttl != 0) redis(world, 0, "pexpire k " + std::to_string(ttl * 1000));
  const FormerStore store(world, 0);
  const auto copy = world.back_up(0);
  // A replaced disk changes the node ID, and a node salvages only its own increments exactly.
  if (way != WayBack::kSalvage || row.kind != LateWrite::Kind::kIncrement)
    replace_disk_of(world, 0);
  if (*row.meanwhile != 0) redis(world, 1, row.meanwhile);
  world.run(3 * kSecondTicks);
  world.heal();
  bring_back(world, way, store, copy);
  // A salvaged write has no causal context, so the value that it replaces counts as concurrent.
  // The head of a key records what its delete has seen.
  const bool replaces =
      way == WayBack::kSalvage && row.kind == LateWrite::Kind::kDelete && !world.stores_keys;
  for (std::size_t node = 0; node < 3; ++node) {
    CHECK(redis(world, node, has_expired ? "exists k" : row.read) ==
          (has_expired ? "0" : row.result));
    if (ttl > 3 && *row.meanwhile == 0)
      CHECK(std::stoi(redis(world, node, "pttl k")) / 1000 > ttl - 20);
    const Reply log = world.get(node, ConflictsRequest{});
    CHECK(std::get<ConflictsResult>(log.body).total ==
          (verdict == Verdict::kConflict || replaces ? 1 : 0));
  }
}

}  // namespace

TEST_CASE("late writes: every origin gets the same verdict") {
  for (const LateCase& row : late_cases()) {
    for (const WayBack way : {WayBack::kOldCopy, WayBack::kSalvage, WayBack::kImport}) {
      check_late_case(row, way, 0);
      if (row.kind == LateWrite::Kind::kDelete) continue;
      check_late_case(row, way, 9000);
      if (*row.meanwhile == 0) check_late_case(row, way, 3);
    }
  }
}

TEST_CASE("late writes: a removal wins over a repeated addition, on new disks too") {
  for (const WayBack way : {WayBack::kOldCopy, WayBack::kSalvage, WayBack::kImport}) {
    CHECK(late_addition_meets_removal(way) == "");
    CHECK(late_addition_meets_removal(way, 0) == "");
  }
}

TEST_CASE("late writes: a crash at any point of the merge does not keep a removed addition") {
  CHECK(crash_while_late_addition_merges() == "");
}

TEST_CASE("late writes: a timestamp correction does not undo the removal of a large collection") {
  for (const std::string fill : {"hset", "zadd", "sadd", "rpush"}) {
    for (const int error : {3600, -3600}) {
      const std::string again = "del k; " + fill + " k 1 2";
      for (const std::string removal : {"del k", "pexpire k 0", "set k v; del k", again.c_str()}) {
        INFO(fill, ", ", removal, ", clock error ", error);
        CHECK(correction_meets_removal(fill, removal, error) == "");
      }
    }
  }
}

TEST_CASE("late writes: a lost value is listed with its deadline") {
  for (const WayBack way : {WayBack::kOldCopy, WayBack::kSalvage, WayBack::kImport}) {
    INFO("way ", int(way));
    CHECK(late_values_lose(way) == "");
  }
}

TEST_CASE("late writes: a renewed amount is listed only if its counter has restarted") {
  CHECK(renewed_counter_restarts() == "");
}

TEST_CASE("late writes: an addition that has seen the removal stays") {
  for (const std::string removal : {"rw.rem k m", "rw.clear k"}) {
    for (const bool is_imported : {false, true}) {
      EngineWorld world(3);
      redis(world, 1, removal);
      world.run(5 * kSecondTicks);
      isolate_first(world);
      redis(world, 0, "rw.add k m");
      const FormerStore store(world, 0);
      if (is_imported) replace_disk_of(world, 0);
      redis(world, 1, "set other v; del other");
      world.crash(0);
      world.start(0);
      world.heal();
      world.run(3 * kSecondTicks);
      if (is_imported) store.import(world, 1);
      CHECK(redis(world, 2, "rw.has k m") == "1");
    }
  }
}

TEST_CASE("late writes: the delete before an increment of a moved key is listed") {
  CHECK(moved_counter_restarts() == "");
}

TEST_CASE("late writes: a store whose writes exceed the log does not count as listed") {
  EngineWorld world(3);
  for (int i = 0; i < 10; ++i) world.put(0, std::to_string(i), std::string(10'000, 'v'));
  for (const std::size_t room : {3U, 10U}) {
    EndedStoreReader reader({.known = {}, .late_bytes_max = room * 10'500});
    std::size_t count = 0;
    while (!reader.is_done()) count += reader.next(world.engine(0).rows()).size();
    CHECK(count == room);
    CHECK(reader.omits_late_writes() == (room < 10));
  }
}

TEST_CASE("conflict log: it lists an increment that a concurrent text hides") {
  CHECK(text_hides_increments() == "");
}

TEST_CASE("conflict log: the replicas agree on several pages of entries, and on their deadlines") {
  EngineWorld world(3);
  isolate_first(world);
  constexpr std::size_t kKeys = 3000;
  for (const std::size_t node : {0U, 1U}) {
    for (std::size_t i = 0; i < kKeys; ++i) {
      const std::string value(i % 500 == 0 ? 700'000 : 10, 'v');
      const DataRequest set{{"set", "k" + std::to_string(i), value, "px", "9000000"}};
      world.submit(node, TxnRequest{{}, {{set}}, {}, true});
    }
    world.run(kSecondTicks);
  }
  world.heal();
  world.run(5 * kSecondTicks);
  replace_disk_of(world, 2);
  for (std::size_t node = 0; node < 3; ++node) {
    const Reply reply = world.get(node, ConflictsRequest{.limit = 2 * kKeys});
    const auto& log = std::get<ConflictsResult>(reply.body).conflicts;
    CHECK(log.size() == kKeys);
    CHECK(std::ranges::count(log, 0, &Conflict::loser_expires_ms) == 0);
  }
  bool pulls = false;
  world.on_send = [&](std::size_t, const Message& message) {
    pulls = pulls || std::holds_alternative<ConflictPull>(message.body);
  };
  world.stop(1);
  world.start(1);
  world.run(2 * kSecondTicks);
  CHECK(!pulls);
}

}  // namespace capstan::ap::test
