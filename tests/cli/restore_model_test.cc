// An isolated node writes to a key that then moves. If nobody else has written the key, restoring
// the entries of the conflict log must give the value that the isolated node had.
#include <doctest/doctest.h>

#include <algorithm>
#include <string>
#include <utility>
#include <vector>

#include "ap/engine/account_replies.h"
#include "cli/lost_renewals.h"
#include "cli/misrouted_restore.h"
#include "tests/ap/engine/late_write_scenarios.h"

namespace capstan::ap::test {
namespace {

// @ stands for the key.
struct RestoreFamily {
  std::vector<std::string> starts, writes;
  std::string read;
};

std::vector<RestoreFamily> restore_families() {
  return {
      {{"set @ 10", "incrby @ 10"},
       {"del @", "incr @", "incrby @ 0", "decr @", "set @ 3", "append @ 1"},
       "get @"},
      {{"hset @ f 10 g 1", "hincrby @ f 10"},
       {"del @", "hdel @ f", "hincrby @ f 2", "hset @ f 3", "hset @ h 1"},
       "hgetall @"},
      {{"sadd @ a", "sadd @ a b"}, {"del @", "srem @ a", "sadd @ a", "sadd @ c"}, "smembers @"},
      {{"zadd @ 1 a 2 b", "zincrby @ 5 a"},
       {"del @", "zrem @ a", "zincrby @ 2 a", "zadd @ 7 a"},
       "zrange @ 0 -1 withscores"},
      {{"rpush @ a b c", "lpush @ c b a"},
       {"lpush @ x y", "rpush @ v w", "lpop @", "rpop @", "lset @ 0 s", "linsert @ before b i",
        "linsert @ before x j", "linsert @ after c k", "del @"},
       "lrange @ 0 -1"},
      {{"rw.add @ a b"},
       {"rw.add @ a", "rw.add @ c", "rw.rem @ a", "rw.clear @", "del @"},
       "rw.members @"},
      {{"json.set @ $ {\"a\":1,\"b\":{\"c\":2}}"},
       {"json.del @ $.a", "json.set @ $.a 5", "json.numincrby @ $.a 2", "json.set @ $.b 1",
        "json.set @ $ {\"z\":{\"y\":1}}", "del @"},
       "json.get @"},
      {{"max.set @ 5"}, {"max.set @ 3", "max.set @ 9", "del @"}, "max.get @"},
      {{"min.set @ 5"}, {"min.set @ 3", "min.set @ 9", "del @"}, "min.get @"},
      {{"flag.enable @"}, {"flag.enable @", "flag.disable @", "del @"}, "flag.get @"},
      {{"mv.set @ a"}, {"mv.set @ b", "del @"}, "mv.get @"},
      {{"bounded.add @ 10"}, {"bounded.add @ 1", "del @"}, "bounded.get @"},
      {{"pfadd @ a b"}, {"pfadd @ c", "del @"}, "pfcount @"},
  };
}

// Removes what depends on the node: its share, or the context and the order of the siblings.
std::string comparable(const RestoreFamily& family, std::string reply) {
  if (family.read.starts_with("bounded.")) return reply.substr(0, reply.find(' '));
  if (family.read.starts_with("mv.")) std::ranges::sort(reply.erase(0, reply.find(' ')));
  return reply;
}

void check_restores(const RestoreFamily& family, const std::string& start, std::size_t starter,
                    bool has_ttl) {
  EngineWorld world(3);
  const std::size_t count = family.writes.size();
  const auto run = [&](std::size_t node, std::string command, std::size_t key) {
    return redis(world, node, command.replace(command.find('@'), 1, std::to_string(key)));
  };
  for (std::size_t key = 0; key < count * count; ++key) {
    run(starter, start, key);
    if (has_ttl) run(starter, "pexpire @ 9000000", key);
  }
  isolate_first(world);
  for (std::size_t key = 0; key < count * count; ++key) {
    run(0, family.writes[key / count], key);
    run(0, family.writes[key % count], key);
  }
  const std::vector<Loss> log = FormerStore(world, 0).stranded(world, 1);
  for (std::size_t key = 0; key < count * count; ++key) {
    const std::string writes = family.writes[key / count] + "; " + family.writes[key % count];
    INFO(start, " on node ", starter, ", TTL ", has_ttl, ", then ", writes);
    std::vector<Conflict> entries;
    for (const Loss& loss : log) {
      if (key_of_row(loss.key) == std::to_string(key)) entries.push_back(conflict_of(0, loss));
    }
    // The operator is told to repeat the other entries manually.
    if (!std::ranges::all_of(entries, node::is_misrouted)) {
      const bool continues_counter =
          (start.contains("incrby") || start.contains("bounded")) && starter == 0;
      const bool only_pushes = key / count < 2 && key % count < 2;
      CHECK((continues_counter || (start.contains("push") && !only_pushes)));
      continue;
    }
    for (const DataRequest& command :
         node::commands_of(entries, std::stoll(run(1, "pexpiretime @", key)))) {
      world.get(1, TxnRequest{{}, {{command}}, {}, true});
    }
    const auto read = [&](std::size_t node) {
      return comparable(family, run(node, family.read, key));
    };
    CHECK(read(1) == read(0));
    CHECK(run(1, "pexpiretime @", key) == run(0, "pexpiretime @", key));
  }
}

// Restores the renewed contents of the key @ on node 1. Returns the number of entries.
std::size_t restore_renewed(EngineWorld& world, const FormerStore& store, bool has_moved = true) {
  const auto read = [&](std::vector<DataRequest> queries) {
    std::vector<DataResult> results;
    results.reserve(queries.size());
    for (DataRequest& query : queries) results.push_back(world.run_data(1, std::move(query.args)));
    return results;
  };
  const auto keep_lost = [&](std::vector<std::vector<Loss>>& keys) {
    node::keep_lost_renewals(keys, world.true_time() / kMillisecond, read);
  };
  std::vector<Conflict> entries;
  if (has_moved) {
    for (const Loss& loss : store.stranded(world, 1, keep_lost))
      entries.push_back(conflict_of(0, loss));
  } else {
    store.send_conflicts(world, 1, keep_lost);
    REQUIRE(store.import(world, 1) == Reason::kNone);
    entries = std::get<ConflictsResult>(world.get(1, ConflictsRequest{}).body).conflicts;
  }
  std::erase_if(entries, [](const Conflict& entry) { return !node::is_renewed(entry); });
  for (const Conflict& entry : entries) CHECK(node::are_restored_together(entries.front(), entry));
  for (const DataRequest& command :
       node::commands_of(entries, std::stoll(redis(world, 1, "pexpiretime @")))) {
    world.get(1, TxnRequest{{}, {{command}}, {}, true});
  }
  return entries.size();
}

}  // namespace

TEST_CASE("restore: every pair of late writes gives the writer's value") {
  for (const RestoreFamily& family : restore_families()) {
    for (const std::string& start : family.starts) {
      for (const std::size_t starter : {0U, 1U}) {
        for (const bool has_ttl : {false, true}) check_restores(family, start, starter, has_ttl);
      }
    }
  }
}

TEST_CASE("restore: a key returns that has expired although a former member had renewed it") {
  for (const RestoreFamily& family : restore_families()) {
    for (const std::string renewal : {"persist @", "pexpire @ 9000000"}) {
      for (const std::string& start : family.starts) {
        INFO(start, ", then ", renewal);
        EngineWorld world(3);
        redis(world, 1, start + "; pexpire @ 4000");
        isolate_first(world);
        REQUIRE(redis(world, 0, renewal) == "1");
        const auto read = [&](std::size_t node) {
          return comparable(family, redis(world, node, family.read)) + " " +
                 redis(world, node, "pexpiretime @");
        };
        const std::string expected = read(0);
        const FormerStore store(world, 0);
        CHECK(restore_renewed(world, store) == 0);  // the cluster still has it
        replace_disk_of(world, 0);
        CHECK(restore_renewed(world, store) > 0);
        CHECK(read(1) == expected);
      }
    }
  }
}

TEST_CASE("restore: renewed elements join a key that was created again, with the later deadline") {
  const std::vector<std::vector<std::string>> cases = {
      {"hset @ f 1 g 1", "hset @ g 2 h 2", "hgetall @", "f 1 g 2 h 2"},
      {"sadd @ a b", "sadd @ b c", "smembers @", "a b c"},
      {"zadd @ 0 a 1 b", "zadd @ 0 b", "zrange @ 0 0", "a"},
      {"rw.add @ a", "rw.add @ b", "rw.members @", "a b"},
      {"rpush @ a b c", "rpush @ d", "llen @", "4"},
      {R"(json.set @ $ {"a":1})", R"(json.set @ $ {"b":2})", "json.get @", R"({"a":1,"b":2})"}};
  for (const auto& row : cases) {
    for (const int ttl : {-1, 100, 20000}) {
      INFO(row[0], ", TTL ", ttl);
      EngineWorld world(3);
      redis(world, 1, row[0] + "; pexpire @ 4000");
      isolate_first(world);
      redis(world, 0, "pexpire @ 9000000");
      const FormerStore store(world, 0);
      replace_disk_of(world, 0);
      redis(world, 1, row[1]);
      if (ttl > 0) redis(world, 1, "pexpire @ " + std::to_string(ttl * 1000));
      restore_renewed(world, store);
      CHECK(redis(world, 1, row[2]) == row[3]);
      const int left = std::stoi(redis(world, 1, "pttl @"));
      CHECK((ttl < 0 ? left == -1 : left / 1000 > std::max(ttl, 9000) - 20));
    }
  }
}

TEST_CASE("restore: an imported renewal gives the value of a key that has never expired") {
  const std::vector<RestoreFamily> families = {
      {{"incrby @ 10", "set @ 10"}, {"incr @", "incrbyfloat @ 0.5"}, "get @"},
      {{"hincrby @ f 10", "hset @ f 10 g x"}, {"hincrby @ f 1", "hset @ f 3"}, "hgetall @"},
      {{"zincrby @ 5 a", "zadd @ 1 a 2 b"}, {"zincrby @ 2 a"}, "zrange @ 0 -1 withscores"},
      {{"sadd @ a b"}, {"sadd @ b c"}, "smembers @"},
      {{"rpush @ a b c"}, {"rpush @ d"}, "lrange @ 0 -1"},
      {{"lpush @ a b c"}, {"lpush @ d"}, "lrange @ 0 -1"}};
  const auto check = [](const std::string& start, const std::string& write, const std::string& read,
                        unsigned writers) {
    INFO(start, ", then ", write, " by ", writers);
    EngineWorld world(3), single(1);
    const auto run = [&](std::size_t node, const std::string& command) {
      redis(world, node, command);
      redis(single, 0, command);
    };
    run(1, start);
    redis(world, 1, "pexpire @ 4000");
    isolate_first(world);
    redis(world, 0, "pexpire @ 9000000");
    if ((writers & 1) != 0) run(0, write);
    const FormerStore store(world, 0);
    replace_disk_of(world, 0);
    if ((writers & 2) != 0) run(1, write);
    restore_renewed(world, store, false);
    CHECK(redis(world, 1, read) == redis(single, 0, read));
    run(1, write);
    CHECK(redis(world, 1, read) == redis(single, 0, read));
    if (writers < 2) CHECK(std::stoi(redis(world, 1, "pttl @")) > 8'000'000);
  };
  for (const RestoreFamily& family : families) {
    for (const std::string& start : family.starts) {
      for (const std::string& write : family.writes) {
        // Bit 0 is the former member, and bit 1 is the cluster after the expiry.
        for (unsigned writers = 0; writers < 4; ++writers)
          check(start, write, family.read, writers);
      }
    }
  }
}

TEST_CASE("restore: a key returns whose lease a former member had renewed") {
  EngineWorld world(3);
  world.get(1, LeaseGrantRequest{.ttl = 10, .id = 7});
  world.get(1, PutRequest{.key = "@", .value = "v", .lease = 7});
  isolate_first(world);
  world.run(6 * kSecondTicks);
  world.get(0, LeaseKeepAliveRequest{7});
  const std::string deadline = redis(world, 0, "pexpiretime @");
  const FormerStore store(world, 0);
  replace_disk_of(world, 0);
  REQUIRE(redis(world, 1, "get @") == "nil");
  CHECK(restore_renewed(world, store) == 2);
  CHECK(redis(world, 1, "get @; pexpiretime @") == "v; " + deadline);
}

}  // namespace capstan::ap::test
