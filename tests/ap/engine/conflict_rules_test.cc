// Executes the table of conflict rules in conflict_rules.md.
#include <doctest/doctest.h>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "tests/ap/engine/conflict_rules.h"
#include "tests/ap/engine/ledger_status.h"

namespace capstan::ap::test {
namespace {

// `sides`: the node of A and the node of B. The third node is on the side of node 1.
void check_rule(const ConflictRule& rule, bool a_earlier,
                std::pair<std::size_t, std::size_t> sides) {
  EngineWorld world(3);
  world.run(kSecondTicks / 2);
  if (!rule.before.empty()) redis(world, sides.first, rule.before);
  world.run(20);
  world.cut({{0}, {1, 2}});
  world.run(30);
  std::vector<Dot> writes;
  for (const bool is_a : {a_earlier, !a_earlier}) {
    const Reply reply =
        world.get(is_a ? sides.first : sides.second, redis_txn(is_a ? rule.a : rule.b));
    REQUIRE(reply.outcome != Outcome::kFailed);
    writes.push_back(reply.write_id);
    world.run(2 * kSecondTicks);
  }
  world.heal();
  world.run(kSecondTicks);

  std::string expected = a_earlier ? rule.a_earlier : rule.b_earlier;
  // The delete of a key spares every write to its elements that it has not seen.
  const bool is_spared = world.stores_keys && rule.b == "DEL k" &&
                         (rule.a.starts_with("HSET") || rule.a.starts_with("ZADD"));
  if (is_spared) expected = rule.b_earlier.substr(0, rule.b_earlier.rfind(" ("));
  const bool logged = expected.ends_with("logged)");
  const bool a_loses = a_earlier || expected.ends_with(" (A logged)");
  if (logged) expected.erase(expected.rfind(" ("));
  for (const int ticks : {0, 3 * kSecondTicks}) {
    CAPTURE(ticks);
    world.run(ticks);
    for (std::size_t node = 0; node < 3; ++node) {
      const std::string got = read_as_documented(
          rule.read, [&](const std::string& command) { return redis(world, node, command); });
      INFO("got ", got);
      CHECK((" or " + expected + " or ").contains(" or " + got + " or "));
    }
  }
  CHECK(world.run_until_equal(kSecondTicks) >= 0);

  std::set<std::string> in_log, in_ledger;
  for (std::size_t node = 0; node < 3; ++node) {
    const Reply conflicts = world.get(node, ConflictsRequest{});
    for (const Conflict& one : std::get<ConflictsResult>(conflicts.body).conflicts) {
      in_log.insert(one.loser_id);
    }
    const Reply ledger = world.get(node, BooksRequest{});
    for (const std::string& id : std::get<BooksResult>(ledger.body).lost) in_ledger.insert(id);
  }
  CHECK(in_log.size() == (logged ? 1 : 0));
  CHECK(in_ledger == in_log);
  const std::size_t losing_node = a_loses ? sides.first : sides.second;
  if (logged && !in_log.empty()) {
    CHECK(in_log.begin()->starts_with("n" + std::to_string(losing_node + 1)));
  }
  for (const Dot& write : writes) {
    if (write) CHECK(status_in_ledgers(world, write) != WriteFate::kNowhere);
  }
  if (rule.a.starts_with("RW.ADD") && logged) {
    CHECK(status_in_ledgers(world, writes[a_earlier ? 0 : 1]) == WriteFate::kLost);
  }
}

}  // namespace

TEST_CASE("ap conflicts: every row of the documented table holds across a partition") {
  const std::vector<ConflictRule> rules = documented_rules();
  REQUIRE(rules.size() > 80);
  for (const ConflictRule& rule : rules) {
    for (const bool a_earlier : {true, false}) {
      INFO(rule.line, " with ", std::string(a_earlier ? "A" : "B"), " earlier");
      // The first member expires keys before the others do, so each operation gets both roles.
      check_rule(rule, a_earlier, a_earlier ? std::pair(0uz, 1uz) : std::pair(1uz, 0uz));
    }
  }
}

}  // namespace capstan::ap::test
