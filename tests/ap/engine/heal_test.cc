// Reads during a heal of many slices (ap/replica/sync_stage.h), on real AP engines.
#include <doctest/doctest.h>

#include <cstddef>
#include <cstdint>
#include <set>
#include <string>
#include <variant>

#include "ap/replica/saved_state.h"
#include "core/storage/table_snapshot.h"
#include "tests/ap/engine/engine_world.h"
#include "tests/ap/engine/redis_text.h"

namespace capstan::ap::test {
namespace {

// During a partition, node 0 has changed 100 keys in one transaction, pushed 50 jobs and then
// written about eight slices.
struct LargeHeal {
  static constexpr int kAccounts = 100, kFillerKeys = 8000;
  static constexpr std::size_t kFillerBytes = 1000;

  LargeHeal() {
    set_accounts("old");
    REQUIRE(world.run_until_equal(100) >= 0);
    world.cut({{0}, {1, 2}});
    world.run(50);
    set_accounts("new");
    for (int job = 0; job < 50; ++job) redis(world, 0, "rpush jobs " + std::to_string(job));
    for (int first = 0; first < kFillerKeys; first += 100) {
      TxnRequest txn;
      for (int i = first; i < first + 100; ++i) {
        txn.success.push_back(
            {PutRequest{.key = filler(i), .value = std::string(kFillerBytes, 'f')}});
      }
      world.get(0, txn);
    }
    world.on_send = [this](std::size_t, const Message& message) {
      slices += std::holds_alternative<SyncSlice>(message.body) ? 1 : 0;
    };
  }
  static std::string filler(int i) { return "filler" + std::to_string(i); }
  static std::string each_account(const std::string& command, const std::string& rest) {
    std::string commands;
    for (int i = 0; i < kAccounts; ++i) {
      commands.append(i > 0 ? ";" : "").append(command).append(" account");
      commands.append(std::to_string(i)).append(rest);
    }
    return commands;
  }
  void set_accounts(const std::string& value) { redis(world, 0, each_account("set", " " + value)); }
  // The value of all accounts.
  std::string accounts(std::size_t node) {
    const auto values = split_text(redis(world, node, each_account("get", "")), ';');
    const std::set<std::string> distinct(values.begin(), values.end());
    return distinct.size() == 1 ? values.front() : "mixed";
  }
  bool is_merging(std::size_t node) { return world.engine(node).fingerprint().ahead_hash != 0; }
  template <class Condition>
  void run_until(const Condition& condition) {
    for (int ticks = 0; ticks < 500 && !condition(); ++ticks) world.run(1);
    REQUIRE(condition());
  }
  void heal_node_1() { world.cut({{0, 1}, {2}}); }

  EngineWorld world{3};
  int slices = 0;
};

TEST_CASE_FIXTURE(LargeHeal, "heal: a transaction appears at once, and jobs stay in order") {
  world.heal();
  run_until([&] { return redis(world, 1, "llen jobs") != "0" || accounts(1) != "old"; });
  CHECK(redis(world, 1, "llen jobs") == "50");
  CHECK(accounts(1) == "new");
  for (int job = 0; job < 50; ++job) CHECK(redis(world, 1, "lpop jobs") == std::to_string(job));
  CHECK(slices >= 8);
  CHECK(world.run_until_equal(200) >= 0);
}

TEST_CASE_FIXTURE(LargeHeal, "heal: all slices show one instant of a sender that keeps writing") {
  heal_node_1();
  int round = 0;
  for (; round < 200 && accounts(1) == "old"; ++round) {
    set_accounts(std::to_string(round));
    world.run(1);
  }
  CHECK(round < 200);
  CHECK(accounts(1) != "mixed");
  world.heal();
  CHECK(world.run_until_equal(200) >= 0);
  world.run(3 * kSecondTicks);
  for (std::size_t node = 0; node < 3; ++node) {
    for (const auto& [name, value] :
         world.base(node).contents().live[static_cast<std::size_t>(Space::kMeta)]) {
      CHECK_FALSE(is_sync_row(name));
    }
  }
}

TEST_CASE_FIXTURE(LargeHeal, "heal: an interrupted sync stays invisible, and is not sent again") {
  heal_node_1();
  run_until([&] { return slices >= 6; });
  world.cut({{0}, {1, 2}});
  world.run(2 * kSecondTicks);
  SUBCASE("the link drops") {}
  SUBCASE("the node restarts") {
    world.crash(1);
    world.start(1);
  }
  world.run(kSecondTicks);
  CHECK(accounts(1) == "old");
  CHECK(accounts(2) == "old");
  const std::uint64_t before = world.status(1).sync_bytes_in;
  heal_node_1();
  run_until([&] { return accounts(1) != "old"; });
  CHECK(accounts(1) == "new");
  CHECK(world.status(1).sync_bytes_in - before < kFillerKeys * kFillerBytes * 6 / 10);
}

TEST_CASE_FIXTURE(LargeHeal, "heal: a node that restarts while merging finishes without a peer") {
  heal_node_1();
  run_until([&] { return is_merging(1); });
  world.run(2);
  REQUIRE(is_merging(1));
  world.crash(1);
  world.cut({{0}, {1}, {2}});
  world.start(1);
  CHECK(accounts(1) == "new");
  CHECK(redis(world, 1, "lpop jobs") == "0");
  run_until([&] { return !is_merging(1); });
  CHECK(world.status(1).keys == kAccounts + kFillerKeys + 1);
}

TEST_CASE_FIXTURE(LargeHeal, "heal: the old state is served until a checkpoint holds the sync") {
  world.hold_checkpoints(1, true);
  heal_node_1();
  world.run(kSecondTicks);
  CHECK(slices >= 8);
  CHECK(accounts(1) == "old");
  CHECK(redis(world, 1, "set own 1") == "OK");
  world.hold_checkpoints(1, false);
  run_until([&] { return accounts(1) == "new"; });
}

TEST_CASE_FIXTURE(LargeHeal, "heal: a request waits only for the buckets of its own keys") {
  heal_node_1();
  run_until([&] { return is_merging(1); });
  world.hold_disk(1, true);  // which stops the merging in the background
  for (const std::string& key : {filler(1), filler(2), filler(3), std::string("absent")}) {
    const auto reply = world.ask(1, RangeRequest{.range = {key, ""}});
    REQUIRE(reply);
    CHECK(std::get<RangeResult>(reply->body).count == (key == "absent" ? 0 : 1));
  }
  CHECK(world.engine(1).keys() < kFillerKeys / 2);
  CHECK_FALSE(world.engine(1).snapshot());
  const Reply all = world.get(1, RangeRequest{.range = {"filler", "filles"}, .count_only = true});
  CHECK(std::get<RangeResult>(all.body).count == kFillerKeys);
}

TEST_CASE_FIXTURE(LargeHeal, "heal: a range or collection waits only for its own buckets") {
  heal_node_1();
  run_until([&] { return is_merging(1); });
  world.hold_disk(1, true);
  SUBCASE("collection") { CHECK(redis(world, 1, "llen jobs") == "50"); }
  SUBCASE("range") {
    const Reply some = world.get(1, RangeRequest{.range = {"account1", "account6"}});
    CHECK(std::get<RangeResult>(some.body).count == 55);
  }
  CHECK(world.engine(1).keys() < kFillerKeys / 2);
}

TEST_CASE_FIXTURE(LargeHeal, "heal: a write that follows a half-merged sync does not overtake it") {
  heal_node_1();
  run_until([&] { return is_merging(1); });
  world.cut({{0}, {1, 2}});
  CHECK(redis(world, 1, "get account0; set audited yes") == "new; OK");
  run_until([&] { return redis(world, 2, "get audited") == "yes"; });
  CHECK(accounts(2) == "new");
}

}  // namespace
}  // namespace capstan::ap::test
