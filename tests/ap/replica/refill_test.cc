#include "ap/replica/refill.h"
#include "ap/key/key_rows.h"

#include <doctest/doctest.h>

#include <algorithm>
#include <functional>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "ap/replica/log_record.h"
#include "ap/replica/saved_state.h"
#include "ap/replica/scrub.h"
#include "tests/ap/engine/engine_world.h"
#include "tests/ap/engine/recovery_scenarios.h"

namespace capstan::ap::test {
namespace {

constexpr int kCheckpointTicks = 2 * kSecondTicks;

std::int64_t increase(EngineWorld& world, std::size_t node, int by) {
  return std::get<std::int64_t>(
      world.run_data(node, {"incrby", "count", std::to_string(by)}).value);
}

// Node 0 alone has what it was told last; then it goes down and its base is damaged.
void alone_then_damaged(EngineWorld& world, const std::function<void()>& writes) {
  world.cut({{0}, {1, 2}});
  world.run(100);
  writes();
  world.run(kCheckpointTicks);
  world.crash(0);
  world.damage(0);
  world.heal();
}

std::vector<Conflict> conflicts(EngineWorld& world, std::size_t node) {
  return std::get<ConflictsResult>(world.get(node, ConflictsRequest{}).body).conflicts;
}

// Nodes 0 and 1, which alone have "alone" and this much of the number; it is everywhere then, once.
// `lost`: the record that goes, too.
void lose_both_bases(EngineWorld& world, std::int64_t sum, ByteView lost = {}) {
  for (std::size_t node = 0; node < 2; ++node) {
    world.crash(node);
    world.damage(node, [&](ByteView key) { return key == lost; });
  }
  world.heal();
  for (std::size_t node = 0; node < 2; ++node) world.start(node);
  world.run(300);
  CHECK(world.run_until_equal(100) >= 0);
  CHECK(world.read(2, "alone") == "kept");
  CHECK(increase(world, 2, 0) == sum);
  CHECK(conflicts(world, 0).empty());
}

}  // namespace

TEST_CASE("refill: a damaged copy serves nobody until it has all that another member has") {
  EngineWorld world(3);
  for (int i = 0; i < 100; ++i) world.put(0, "k" + std::to_string(i), "v");
  REQUIRE(world.run_until_equal(50) >= 0);
  world.erase(1, "k7");
  world.run(kCheckpointTicks);

  world.crash(0);
  world.damage(0, [](ByteView) { return true; });
  world.cut({{0}, {1, 2}});
  world.start(0);
  world.run(100);
  const Reply refused = world.put(0, "k1", "new");
  CHECK(refused.outcome == Outcome::kFailed);
  CHECK(refused.reason == Reason::kRecovering);
  CHECK(refused.detail.find("the replica on n1 was corrupted") != std::string::npos);
  world.heal();
  CHECK(world.run_until_equal(200) >= 0);
  world.run(20);
  CHECK(world.put(0, "k1", "new").outcome == Outcome::kOk);
  CHECK(!world.read(0, "k7"));
  CHECK(world.read(0, "k99") == "v");
}

TEST_CASE("refill: what only the damaged copy had comes back, once") {
  EngineWorld world(3);
  increase(world, 1, 5);
  world.put(1, "older", "there");
  Revision last;
  world.run(50);
  alone_then_damaged(world, [&] {
    world.put(0, "alone", "kept");
    world.put(0, "older", "newer");
    increase(world, 0, 3);
    last = world.put(0, "last", "one").header.revision;
  });
  increase(world, 1, 10);
  world.put(1, "latest", "wins");
  for (int life = 0; life < 2; ++life) {
    world.start(0);
    world.run(300);
    CHECK(world.run_until_equal(100) >= 0);
    CHECK(world.read(2, "alone") == "kept");
    CHECK(world.put(0, "one", "more").header.revision > last);
    CHECK(world.read(2, "older") == "newer");
    CHECK(increase(world, 2, 0) == 18);
    world.crash(0);
  }
}

TEST_CASE("refill: a copy that is damaged again brings back what it had, once") {
  EngineWorld world(3);
  world.run(50);
  alone_then_damaged(world, [&] {
    world.put(0, "alone", "kept");
    increase(world, 0, 3);
  });
  world.cut({{0}, {1, 2}});
  world.start(0);
  world.run(kCheckpointTicks);
  for (int time = 0; time < 3; ++time) {
    world.crash(0);
    world.damage(0);
    world.heal();
    world.start(0);
    world.run(300);
    CHECK(world.run_until_equal(100) >= 0);
    CHECK(world.read(2, "alone") == "kept");
    CHECK(increase(world, 2, 0) == 3);
  }
}

TEST_CASE("refill: what two damaged copies had comes back once") {
  EngineWorld world(3);
  world.run(50);
  world.cut({{0, 1}, {2}});
  world.run(100);
  world.put(0, "alone", "kept");
  increase(world, 0, 3);
  world.run(kCheckpointTicks);
  lose_both_bases(world, 3);
}

// Node 1 fills the second base of node 0 with what was in the first, and then loses it itself.
TEST_CASE("refill: what two damaged bases of one copy had comes back once") {
  // Also where the row is lost that says how many were damaged before.
  for (const ByteView lost : {ByteView(), kRefillName}) {
    CAPTURE(lost);
    EngineWorld world(3);
    world.run(50);
    world.cut({{0, 1}, {2}});
    world.run(100);
    world.put(0, "alone", "kept");
    increase(world, 0, 3);
    world.run(kCheckpointTicks);
    world.crash(0);
    world.damage(0);
    world.start(0);
    world.run(kCheckpointTicks);
    REQUIRE(increase(world, 0, 2) == 5);
    lose_both_bases(world, 5, lost);
  }
}

// All know 3, of two nodes. Node 0 replaces or deletes that; meanwhile others may write, too.
TEST_CASE("refill: what only the damaged copy had taken from a number is taken again, once") {
  using Write = std::function<void(EngineWorld&)>;
  const auto put = [](std::size_t node, const char* value) {
    return [=](EngineWorld& world) { world.put(node, "count", value); };
  };
  const auto add = [](std::size_t node, int by) {
    return [=](EngineWorld& world) { increase(world, node, by); };
  };
  const auto erase = [](std::size_t node) {
    return [=](EngineWorld& world) { world.erase(node, "count"); };
  };
  const auto erase_and_add = [](EngineWorld& world) {
    world.erase(0, "count");
    increase(world, 0, 4);
  };
  const Write nothing = [](EngineWorld&) {};
  struct Row {
    Write before, alone, meanwhile;
    std::optional<std::string> want;
    std::set<std::string> lost = {};
  };
  const Row rows[] = {
      {nothing, put(0, "10"), nothing, "10"},
      {nothing, put(0, "10"), add(1, 5), "15"},  // had not been seen, and stays
      {nothing, put(0, "10"), add(2, 5), "15"},
      {nothing, put(0, "10"), put(1, "20"), "20", {"10"}},
      {nothing, erase_and_add, nothing, "4"},
      {nothing, erase_and_add, add(1, 5), "9"},
      {nothing, erase_and_add, put(1, "20"), "24"},
      {nothing, erase(0), nothing, std::nullopt},
      {nothing, erase(0), add(1, 5), "5"},
      // A value, and 3 that came later.
      {put(1, "7"), erase(0), nothing, std::nullopt},
      {put(1, "7"), erase_and_add, nothing, "4"},
      {put(1, "7"), add(0, 4), erase(1), "4"},
  };
  // Who has it beside the damaged copy: nobody, a copy that is damaged as well, or a sound one.
  enum class Other { kNone, kDamaged, kSound };
  for (const Other other : {Other::kNone, Other::kDamaged, Other::kSound}) {
    for (const Row& row : rows) {
      CAPTURE(static_cast<int>(other));
      CAPTURE(&row - rows);
      EngineWorld world(4);
      row.before(world);
      world.run(50);
      increase(world, 0, 2);
      increase(world, 1, 1);
      world.run(50);
      const bool alone = other == Other::kNone;
      world.cut({alone ? std::set<std::size_t>{0} : std::set<std::size_t>{0, 3},
                 alone ? std::set<std::size_t>{1, 2, 3} : std::set<std::size_t>{1, 2}});
      world.run(100);
      row.alone(world);
      world.run(kCheckpointTicks);
      row.meanwhile(world);
      world.run(50);
      for (const std::size_t node : {0U, 3U}) {
        if (node == 3 && other != Other::kDamaged) continue;
        world.crash(node);
        world.damage(node);
      }
      world.heal();
      world.start(0);
      if (other == Other::kDamaged) world.start(3);
      world.run(300);
      CHECK(world.run_until_equal(100) >= 0);
      CHECK(world.read(2, "count") == row.want);
      std::set<std::string> lost;
      for (std::size_t node = 0; node < 4; ++node) {
        for (const Conflict& one : conflicts(world, node)) lost.insert(one.loser_value);
      }
      CHECK(std::ranges::includes(lost, row.lost));
    }
  }
}

// Node 3 had not heard of the delete, so it adds its 5 again; and node 0 cannot tell that from a
// later addition.
TEST_CASE("refill: a delete that the other damaged copy had not heard of stands in the conflicts") {
  EngineWorld world(4);
  increase(world, 1, 3);
  world.run(50);
  world.cut({{0, 3}, {1, 2}});
  world.run(100);
  increase(world, 3, 5);
  world.run(kCheckpointTicks);
  world.crash(3);
  world.erase(0, "count");
  world.run(kCheckpointTicks);
  world.crash(0);
  for (const std::size_t node : {0U, 3U}) world.damage(node);
  world.heal();
  for (const std::size_t node : {0U, 3U}) world.start(node);
  world.run(300);
  CHECK(world.run_until_equal(100) >= 0);
  CHECK(world.read(1, "count") == "5");
  const std::vector<Conflict> all = conflicts(world, 0);
  REQUIRE(all.size() == 1);
  CHECK(all[0].loser_value == "5");
}

TEST_CASE("refill: what a removed member had told the damaged copy alone comes back, or is told") {
  EngineWorld world(4);
  increase(world, 1, 3);
  world.run(50);
  world.cut({{0, 3}, {1, 2}});
  world.run(100);
  world.put(3, "count", "10");
  increase(world, 3, 5);
  world.run(50);
  REQUIRE(increase(world, 0, 4) == 19);
  world.run(kCheckpointTicks);
  for (const std::size_t node : {0U, 3U}) world.crash(node);
  world.damage(0);
  world.heal();
  world.start(0);
  world.run(100);
  CHECK(world.read(1, "count") == "3");
  world.get(1, MemberChangeRequest{.action = MemberChangeRequest::Action::kRemove,
                                   .member = EngineWorld::id(3)});
  world.run(300);
  CHECK(world.read(1, "count") == (world.stores_keys ? "19" : "14"));
  const std::vector<Conflict> all = conflicts(world, 0);
  REQUIRE(all.size() == (world.stores_keys ? 0 : 1));
  if (world.stores_keys) return;
  CHECK(all[0].loser_value == "5");
  CHECK(all[0].winner_value == "10");
}

TEST_CASE("refill: who is told to leave first writes anew what only its damaged copy had") {
  EngineWorld world(3);
  world.run(50);
  alone_then_damaged(world, [&] { increase(world, 0, 3); });
  world.cut({{0, 1}, {2}});
  world.start(0);
  world.run(100);
  const Reply asked =
      world.get(1, MemberChangeRequest{.action = MemberChangeRequest::Action::kRemove,
                                       .member = EngineWorld::id(0)});
  CHECK(asked.outcome == Outcome::kUnknown);
  CHECK(asked.detail.contains("has not finished handing over its data"));
  CHECK(increase(world, 1, 0) == 0);
  world.heal();
  world.run(300);
  CHECK(world.put(0, "k", "v").reason == Reason::kRemoved);
  CHECK(increase(world, 1, 0) == 3);
}

TEST_CASE("refill: a write that came later elsewhere wins over what the damaged copy had") {
  EngineWorld world(3);
  alone_then_damaged(world, [&] { world.put(0, "key", "first"); });
  world.put(1, "key", "second");
  world.start(0);
  world.run(300);
  CHECK(world.read(0, "key") == "second");
  const std::vector<Conflict> all = conflicts(world, 0);
  REQUIRE(all.size() == 1);
  CHECK(all[0].loser_value == "first");
}

TEST_CASE("refill: what was deleted, and the delete forgotten, does not come back") {
  EngineWorld world(3);
  world.put(0, "gone", "v");
  world.run(kCheckpointTicks);
  world.crash(0);
  world.start(0);
  world.erase(1, "gone");
  world.run(2000);
  REQUIRE(world.status(1).tombstones == 0);
  world.crash(0);
  world.damage(0);
  world.start(0);
  world.run(500);
  for (std::size_t node = 0; node < 3; ++node) CHECK(!world.read(node, "gone"));
}

TEST_CASE("scrub: a record that has vanished from the base, or come back, shows" *
          doctest::test_suite("rows")) {
  EngineWorld world(3);
  for (int i = 0; i < 100; ++i) world.put(0, "k" + std::to_string(i), "v");
  world.run(kCheckpointTicks);
  const auto never = [] { return false; };
  const auto check = [&](const capstan::MemoryBase::Contents& contents) {
    const capstan::MemoryBase base(contents);
    const Result<std::unique_ptr<BaseView>> view = base.view();
    REQUIRE(view);
    return check_copy(**view, never);
  };
  capstan::MemoryBase::Contents contents = world.base(0).contents();
  auto& cells = contents.live[static_cast<std::size_t>(Space::kCell)];
  REQUIRE(cells.contains("k7"));
  CHECK(check(contents));
  const auto taken = cells.extract("k7");
  const Status vanished = check(contents);
  REQUIRE(!vanished);
  CHECK(vanished.error().code == ErrorCode::kCorrupt);
  cells.emplace("k7", taken.mapped());
  CHECK(check(contents));
  cells.emplace("back", taken.mapped());
  CHECK(!check(contents));
}

TEST_CASE_FIXTURE(capstan::test::KeyLayout, "scrub: any head or page that has vanished shows") {
  EngineWorld world(1);
  world.put(0, "small", "v");
  world.put(0, "long", std::string(5000, 'v'));
  DataRequest add{{"sadd", "large"}};
  for (int i = 0; i < 8000; ++i) add.args.push_back("member " + std::to_string(i));
  world.get(0, TxnRequest{{}, {{std::move(add)}}, {}, true});
  world.run(kCheckpointTicks);
  const auto is_intact = [](const capstan::MemoryBase::Contents& contents) {
    const capstan::MemoryBase base(contents);
    return check_copy(**base.view(), [] { return false; }).has_value();
  };
  const capstan::MemoryBase::Contents whole = world.base(0).contents();
  const auto space = static_cast<std::size_t>(kKeySpace);
  REQUIRE(is_intact(whole));
  REQUIRE(whole.live[space].size() > 100);
  for (const auto& [name, row] : whole.live[space]) {
    if (!name.starts_with(kHeadPrefix) && !name.starts_with(kPagePrefix)) continue;
    capstan::MemoryBase::Contents contents = whole;
    contents.live[space].erase(name);
    CHECK(!is_intact(contents));
  }
}

TEST_CASE("ap refill: a rebuilt replica serves alone after a restart without a checkpoint") {
  EngineWorld world(3);
  world.put(0, "k", "v");
  world.run(2 * kSecondTicks);
  for (int round = 0; round < 2; ++round) {
    world.crash(2);
    world.damage(2);
    world.start(2);
    CHECK(world.engine(2).filling());
    for (int tick = 0; tick < 90 && world.engine(2).filling(); ++tick) world.run(1);
    world.run(2);
    world.crash(2);
    world.start(2);
    REQUIRE(!world.engine(2).filling());
    CHECK(world.read(2, "k") == "v");
  }
}

TEST_CASE("ap refill: writes after the recovery from a WAL gap survive the next restart") {
  EngineWorld world(3);
  world.put(0, "k", "old");
  world.run(5);
  world.crash(2);
  world.lose_wal(2);
  world.start(2);
  REQUIRE(world.run_until_equal(90) > 0);
  world.cut({{0, 1}, {2}});
  world.put(2, "k", "new");
  world.crash(2);
  world.start(2);
  CHECK(world.read(2, "k") == "new");
}

TEST_CASE("ap refill: a slice behind a WAL gap stays skipped after the gap is released") {
  CHECK(slice_follows_released_gap() == "");
}

TEST_CASE("ap refill: damage before an earlier WAL gap does not break the records after it") {
  for (const bool has_copies : {true, false}) CHECK(retired_actors_precede_gap(has_copies) == "");
}

TEST_CASE("ap refill: the clock stays above a timestamp whose correction is in a WAL gap") {
  for (const char* write : {"set k", "hset k f"}) CHECK(gap_meets_correction(write) == "");
}

TEST_CASE("ap refill: a crash directly after a restore does not repeat the increment") {
  CHECK(crash_follows_restore() == "");
}

TEST_CASE("refill: an old copy of the directory does not count a restored increment again") {
  CHECK(copy_of_rebuild_returns() == "");
  CHECK(copy_with_original_returns() == "");
  CHECK(copy_with_part_returns() == "");
}

TEST_CASE("refill: a delete removes a restored increment and its original") {
  CHECK(old_copy_follows_delete() == "");
  CHECK(restart_precedes_old_copies() == "");
  CHECK(delete_meets_original(0) == "");
  CHECK(delete_meets_original(1) == "");
}

TEST_CASE("refill: the removal marker of a restored element is garbage-collected") {
  CHECK(restored_element_is_removed("rw.rem s x") == "");
  CHECK(restored_element_is_removed("rw.clear s") == "");
}

TEST_CASE("refill: one of two replicas restores a register that both have salvaged") {
  CHECK(replicas_restore_one_register() == "");
  CHECK(replicas_restore_during_member_change() == "");
  CHECK(expiry_follows_restored_register() == "");
  CHECK(register_is_restored_again() == "");
}

TEST_CASE("ap refill: salvaged writes keep their TTLs") {
  EngineWorld world(3);
  world.run_data(0, {"sadd", "known", "replicated"});
  world.run_data(0, {"pexpire", "known", "6000"});
  for (const char* key : {"persisted", "shortened"}) {
    world.run_data(0, {"set", key, "v", "px", "200000"});
  }
  world.run(kCheckpointTicks);
  world.cut({{0}, {1, 2}});
  world.run_data(0, {"set", "string", "v", "px", "100000"});
  world.run_data(0, {"sadd", "known", "salvaged"});
  world.run_data(0, {"persist", "persisted"});
  world.run_data(0, {"pexpire", "shortened", "100000"});
  for (const char* key : {"short", "long"}) world.run_data(0, {"sadd", key, "x"});
  world.run_data(0, {"pexpire", "short", "3000"});
  world.run_data(0, {"pexpire", "long", "100000"});
  world.run(kCheckpointTicks);
  world.crash(0);
  world.damage(0);
  world.run(4 * kSecondTicks);
  world.heal();
  world.start(0);
  world.run(5 * kSecondTicks);
  for (std::size_t node = 0; node < 3; ++node) {
    const auto ttl = [&](const char* key) {
      const auto ms = std::get<std::int64_t>(world.run_data(node, {"pttl", key}).value);
      return ms < 0 ? ms : (ms + 500) / 1000;
    };
    CHECK(ttl("string") == 89);
    CHECK(ttl("long") == 89);
    CHECK(ttl("shortened") == 89);
    CHECK(ttl("persisted") == -1);
    CHECK(ttl("short") == -2);
    CHECK(ttl("known") == -2);
  }
}

}  // namespace capstan::ap::test
