// Members that start from an old copy of their data directory.
#include <doctest/doctest.h>

#include "cp/raft/peer_marks.h"
#include "tests/cp/engine/cp_cluster.h"
#include "tests/cp/raft/returning_disk.h"
#include "tests/cp/raft/reused_copy.h"

using namespace capstan;
using test::CpCluster;

TEST_CASE("peer marks: starts are durable, and log positions are not") {
  const cp::DiskMark mark{{{7}, 0}, 3, 99, {50}};
  cp::PeerMarks marks;
  CHECK(marks.observe({1}, mark));
  CHECK(!marks.observe({1}, {mark.life, 3, 11, {20}}));
  CHECK(marks.of({1}) == mark);
  const cp::DiskMark stored = cp::PeerMarks::decode(marks.encode()).of({1});

  cp::PeerMarks original;
  original.started(3, 99);
  original.started(4, 11);
  CHECK(original.is_rolled_back(mark.life, {49}, mark));
  CHECK(!original.is_rolled_back(mark.life, {49}, stored));
  cp::PeerMarks copy;
  for (const Incarnation start : {2U, 3U, 4U}) {
    copy = cp::PeerMarks::decode(copy.encode());
    copy.started(start, 11);
    CHECK(copy.is_rolled_back(mark.life, {50}, stored));
  }
}

TEST_CASE("rollback: a copy that is used twice applies each new write under a new ID") {
  for (const int members : {1, 2, 3}) {
    CAPTURE(members);
    CpCluster cluster(members);
    const int copied = cluster.elect() % members + 1;
    const auto restore = cluster.copy_disk(copied);
    std::set<WriteId> ids;
    for (const char* value : {"a", "b", "c"}) {
      const Reply reply = cluster.put_now(copied, "k", value);
      REQUIRE(reply.outcome == Outcome::kOk);
      CHECK(ids.insert(reply.write_id).second);
      CHECK(test::value_of(cluster.get_now(cluster.elect(), "k")) == value);
      REQUIRE(cluster.run_until([&] { return cluster.engine(copied).ready(); }));
      cluster.crash(copied);
      restore();
      cluster.start(copied);
    }
  }
}

TEST_CASE("rollback: a copy does not elect a member that lacks committed writes") {
  CpCluster cluster(3);
  const int leader = cluster.elect(), copied = leader % 3 + 1, behind = copied % 3 + 1;
  const auto restore = cluster.copy_disk(copied);
  SUBCASE("the peer has seen a longer log") {
    cluster.put_now(leader, "k", "old");
    cluster.run(20);
    cluster.cut({behind});
  }
  SUBCASE("the peer has seen a later start, and restarts itself") {
    cluster.restart(copied);
    cluster.run(20);
    cluster.crash(behind);
  }
  REQUIRE(cluster.put_now(leader, "k", "new").outcome == Outcome::kOk);
  cluster.crash(leader);
  cluster.crash(copied);
  restore();
  cluster.heal();
  cluster.start(copied);
  if (!cluster.up(behind)) cluster.start(behind);
  cluster.run(200);
  CHECK(cluster.leader() == 0);
  cluster.start(leader);
  REQUIRE(cluster.run_until([&] { return cluster.engine(copied).ready(); }));
  CHECK(test::value_of(cluster.get_now(copied, "k")) == "new");
}

TEST_CASE("rollback: a copy that is used twice recovers in two different incarnations") {
  CHECK(test::reused_copy_gets_new_incarnations());
  CHECK(test::relayed_incarnation_is_superseded());
}

TEST_CASE("rollback: a disk that returns after its replacement does not vote at once") {
  CpCluster cluster(3);
  CHECK(test::returning_disk_elects_nobody(cluster));
  for (int n = 1; n <= 3; ++n) {
    REQUIRE(cluster.run_until([&] { return cluster.is_normal(n) && cluster.engine(n).ready(); }));
    CHECK(test::value_of(cluster.get_now(n, "k")) == "new");
  }
}

TEST_CASE("peer marks: a replaced disk is accepted again in a later life") {
  const cp::DiskMark old_disk{{{7}, 2}, 3, 99, {}}, new_disk{{{8}, 1}, 1, 11, {}};
  cp::PeerMarks before;
  before.observe({1}, old_disk);
  CHECK(before.encode().front() == 1);  // the format of release 0.2.0
  before.observe({1}, new_disk);
  cp::PeerMarks marks = cp::PeerMarks::decode(before.encode());
  CHECK_FALSE(marks.observe({1}, old_disk));
  CHECK(marks.for_peer({1}, new_disk.life) == new_disk);
  CHECK(cp::PeerMarks().is_rolled_back(old_disk.life, {}, marks.for_peer({1}, old_disk.life)));
  CHECK(marks.observe({1}, {{{7}, 4}, 4, 22, {}}));
  CHECK(marks.is_replaced(new_disk.life));
}

TEST_CASE("rollback: a whole cluster starts from snapshots of different ages") {
  CpCluster cluster(3);
  std::vector<std::function<void()>> restores;
  for (int n = 1; n <= 3; ++n) {
    cluster.put_now(cluster.elect(), std::to_string(n), "v");
    cluster.run(20);
    restores.push_back(cluster.copy_disk(n));
  }
  for (int n = 1; n <= 3; ++n) cluster.crash(n);
  for (const auto& restore : restores) restore();
  for (int n = 1; n <= 3; ++n) cluster.start(n);
  CHECK(test::value_of(cluster.get_now(cluster.elect(), "1")) == "v");
}

// One voter cannot restore the other, so a promotion must wait for the durable recovery state.
TEST_CASE("members: a power failure during the promotion of a second voter stops nothing") {
  CpCluster cluster(1);
  cluster.elect();
  cluster.ask(1,
              MemberChangeRequest{MemberChangeRequest::Action::kAdd, CpCluster::id(2), "n2:2380"});
  cluster.join(2);
  cluster.filter = [&](int, int, const cp::Message& message) {
    cluster.disk(2).held |= std::holds_alternative<cp::Restored>(message.body);
    return true;
  };
  cluster.run(100);
  REQUIRE(cluster.disk(2).held);
  cluster.filter = {};
  cluster.restart(2);
  cluster.run(200);
  CHECK(cluster.engine(1).raft().config().voters.size() == 2);
  CHECK(cluster.put_now(2, "k", "v").outcome == Outcome::kOk);
}
