// An isolated node writes to a key that then moves. If nobody else has written the key, restoring
// the entries of the conflict log must give the value that the isolated node had.
#include <doctest/doctest.h>

#include <algorithm>
#include <string>
#include <vector>

#include "ap/engine/account_replies.h"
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
      {{"sadd @ a b"}, {"del @", "srem @ a", "sadd @ a", "sadd @ c"}, "smembers @"},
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
      {{"pfadd @ a b"}, {"pfadd @ c", "del @"}, "pfcount @"},
  };
}

void check_restores(const RestoreFamily& family, const std::string& start, std::size_t starter) {
  EngineWorld world(3);
  const std::size_t count = family.writes.size();
  const auto run = [&](std::size_t node, std::string command, std::size_t key) {
    return redis(world, node, command.replace(command.find('@'), 1, std::to_string(key)));
  };
  for (std::size_t key = 0; key < count * count; ++key) run(starter, start, key);
  isolate_first(world);
  for (std::size_t key = 0; key < count * count; ++key) {
    run(0, family.writes[key / count], key);
    run(0, family.writes[key % count], key);
  }
  const std::vector<Loss> log = FormerStore(world, 0).stranded(world, 1);
  for (std::size_t key = 0; key < count * count; ++key) {
    const std::string writes = family.writes[key / count] + "; " + family.writes[key % count];
    INFO(start, " on node ", starter, ", then ", writes);
    std::vector<Conflict> entries;
    for (const Loss& loss : log) {
      if (key_of_row(loss.key) == std::to_string(key)) entries.push_back(conflict_of(0, loss));
    }
    // The operator is told to repeat the other entries manually.
    if (!std::ranges::all_of(entries, node::is_misrouted)) {
      const bool continues_counter = start.contains("incrby") && starter == 0;
      const bool only_pushes = key / count < 2 && key % count < 2;
      CHECK((continues_counter || (start.contains("push") && !only_pushes)));
      continue;
    }
    for (const DataRequest& command : node::commands_of(entries)) {
      world.get(1, TxnRequest{{}, {{command}}, {}, true});
    }
    const auto read = [&](std::size_t node) {
      std::string text = run(node, family.read, key);
      if (start.starts_with("mv.")) {  // the context and the order of the siblings differ
        text.erase(0, text.find(' '));
        std::ranges::sort(text);
      }
      return text;
    };
    CHECK(read(1) == read(0));
  }
}

}  // namespace

TEST_CASE("restore: every pair of late writes gives the writer's value") {
  for (const RestoreFamily& family : restore_families()) {
    for (const std::string& start : family.starts) {
      for (const std::size_t starter : {0U, 1U}) check_restores(family, start, starter);
    }
  }
}

}  // namespace capstan::ap::test
