// The engine's behaviour when disks or quotas are full.
#include "cp/engine/space_monitor.h"

#include <doctest/doctest.h>

#include "tests/cp/engine/rig.h"

using namespace capstan;
using test::CpCluster;

TEST_CASE("full disk: a leader hands over, stops growing and catches up when space returns") {
  CpCluster cluster(3);
  const int full = cluster.elect();
  cluster.disk(full).space = cluster.disk(full).wal_space = false;
  cluster.run(150);
  const int leader = cluster.elect();
  REQUIRE(leader != full);
  const Index last = cluster.engine(full).raft().log().last_index();
  for (int i = 0; i < 20; ++i) CHECK(cluster.put_now(leader, "k", "v").outcome == Outcome::kOk);
  cluster.run(100);
  CHECK(cluster.engine(full).raft().log().last_index() == last);
  CHECK(cluster.get_now(full, "k").detail.contains("is full"));
  CHECK(cluster.wait(cluster.get(full, "k", true)).outcome == Outcome::kOk);
  cluster.disk(full).space = cluster.disk(full).wal_space = true;
  cluster.run(20);
  CHECK(test::value_of(cluster.get_now(full, "k")) == "v");
}

TEST_CASE("full disk: without space on a quorum, only puts are refused") {
  CpCluster cluster(3);
  const int spare = cluster.elect();
  cluster.put_now(spare, "k", "v");
  for (int n = 1; n <= 3; ++n) {
    cluster.disk(n).space = cluster.disk(n).wal_space = n == spare;
    cluster.disk(n).checkpoints_held = true;
  }
  SUBCASE("two disks") {}
  SUBCASE("all disks") { cluster.disk(spare).space = cluster.disk(spare).wal_space = false; }
  cluster.run(10);
  const std::vector<RequestBody> allowed{
      RangeRequest{.range = {"k", ""}}, DeleteRangeRequest{.range = {"k", ""}},
      TxnRequest{{}, {{DataRequest{{"hdel", "h", "f"}}}}, {}, true},
      AlarmRequest{AlarmRequest::Action::kClear, {1}, AlarmType::kNoSpace}};
  for (int n = 1; n <= 3; ++n) {
    CHECK(cluster.put_now(n, "k", "v").reason == Reason::kNoSpace);
    for (const RequestBody& request : allowed) {
      CHECK(cluster.ask(n, request).outcome == Outcome::kOk);
    }
  }
  CHECK(cluster.ask(1, CompactRequest{.revision = 3}).outcome == Outcome::kOk);
}

TEST_CASE("quota: the Raft group of an AP cluster raises alarms and serves maintenance requests") {
  CpCluster cluster({.members = 3, .quota_bytes = 1, .own = Mode::kAp});
  cluster.elect();
  const KeyspaceRequest create{.action = KeyspaceRequest::Action::kCreate,
                               .rule = {.prefix = "c/", .mode = Mode::kCp}};
  const auto alarms = [&] {
    cluster.run(150);
    return std::get<AlarmResult>(cluster.ask(2, AlarmRequest{}).body).alarms;
  };
  for (const auto& request : std::vector<RequestBody>{create, HashRequest{}, DefragmentRequest{}}) {
    CHECK(cluster.ask(2, request).outcome == Outcome::kOk);
  }
  CHECK(alarms().size() == 1);
  CHECK(cluster.put_now(2, "c/k", "v").reason == Reason::kNoSpace);
  cluster.engine(1).set_quota(0);
  CHECK(alarms().empty());
}

TEST_CASE_FIXTURE(test::LeaderRig, "space monitor: puts need a quorum with space, deletes do not") {
  cp::SpaceMonitor space(ctx, members, quorum, log);
  quorum.on_message(test::k3);
  space.set_full(test::k2, true);
  CHECK(!space.write_refusal(true));
  space.set_full(test::k3, true);
  CHECK(space.write_refusal(true).value().reason == Reason::kNoSpace);
  CHECK(!space.write_refusal(false));
}
