// Rules of Raft and of the CP engine, each in the shortest history that needs it.
#include <doctest/doctest.h>

#include <string>

#include "cp/raft/quorum.h"
#include "tests/cp/engine/cp_cluster.h"
#include "tests/cp/raft/raft_builder.h"

namespace capstan::test {
namespace {

TEST_CASE("cp safety: a joint configuration needs a majority of each half") {
  const cp::Config joint{.voters = {{3}, {4}, {5}}, .outgoing = {{1}, {2}, {3}}};
  CHECK_FALSE(cp::has_quorum(joint, [](MemberId member) { return member.value >= 3; }));
  CHECK(cp::has_quorum(joint, [](MemberId member) { return member.value >= 2; }));
  CHECK(cp::quorum_index(joint, [](MemberId member) { return Index{member.value}; }) == Index{2});
}

TEST_CASE("cp safety: the copy of a learner commits nothing") {
  const cp::Config config{.voters = {{1}, {2}, {3}}, .learners = {{4}, {5}}};
  CHECK(cp::quorum_index(config, [](MemberId member) { return Index{member.value}; }) == Index{2});
}

TEST_CASE("cp safety: each read round has the commit index of its start") {
  cp::Raft raft = established_leader({.term = 3});
  const auto read_index = [&] {
    const auto round = raft.join_read_round();
    raft.take_ready();
    raft.step(k2, round_reply(raft.term(), round.value));
    return raft.take_ready().reads.value().second;
  };
  const Index first = read_index();
  REQUIRE(raft.propose(shared_bytes(std::string("command"))));
  raft.persisted(raft.take_ready().write);
  raft.step(k2, acknowledge(k2, raft.term(), raft.log().last_index()));
  CHECK(read_index() == next(first));
}

TEST_CASE("cp safety: a crash during a checkpoint loses no write") {
  CpCluster cluster({.members = 1, .checkpoint_table_bytes = 2048});
  cluster.elect();
  cluster.disk(1).checkpoints_held = true;
  cluster.put_keys(1, 20, std::string(100, 'v'));
  cluster.run(10);
  cluster.restart(1);
  cluster.elect();
  CHECK(value_of(cluster.get_now(1, "k0")) == std::string(100, 'v'));
}

TEST_CASE_FIXTURE(Elected, "cp safety: a checkpoint omits an uncommitted configuration") {
  cluster.put_keys(leader, 1);
  cluster.cut({leader});
  cluster.submit(leader, MemberChangeRequest{MemberChangeRequest::Action::kAdd, CpCluster::id(4),
                                             CpCluster::member(4).peer, true});
  cluster.run();
  REQUIRE(cluster.engine(leader).raft().config().is_member(CpCluster::id(4)));
  const int before = cluster.disk(leader).checkpoints;
  for (int round = 0; round < 100 && cluster.disk(leader).checkpoints == before; ++round) {
    cluster.run(100);
  }
  REQUIRE(cluster.disk(leader).checkpoints > before);
  cluster.restart(leader);
  cluster.heal();
  REQUIRE(cluster.run_until([&] { return same_state(cluster); }));
  CHECK_FALSE(cluster.engine(leader).raft().config().is_member(CpCluster::id(4)));
}

TEST_CASE_FIXTURE(Elected, "cp safety: a member that replays the log expires the same leases") {
  cluster.crash(follower);
  for (int id = 1; id <= 4; ++id) {  // their deadlines fall between the logged times
    REQUIRE(cluster.ask(leader, LeaseGrantRequest{.ttl = 2, .id = id}).outcome == Outcome::kOk);
    cluster.ask(leader, PutRequest{.key = std::to_string(id), .value = "v", .lease = id});
    cluster.run(25);
  }
  cluster.run(500);
  cluster.start(follower);
  cluster.run(100);
  const Reply left = cluster.ask(follower, RangeRequest{.range = {"1", "5"}, .serializable = true});
  CHECK(std::get<RangeResult>(left.body).count == 0);
}

// Only member 1 has a quota, and member 2 leads.
struct FollowerWithQuota {
  static constexpr int kQuotaKilobytes = 40;

  FollowerWithQuota() {
    if (const int leader = cluster.elect(); leader != 2) {
      cluster.ask(leader, MoveLeaderRequest{CpCluster::id(2)});
    }
    REQUIRE(cluster.run_until([&] { return cluster.leader() == 2; }));
  }
  void put_kilobytes(int count) { cluster.put_keys(2, count, std::string(1000, 'x')); }

  CpCluster cluster{{.checkpoint_table_bytes = 4096, .quota_bytes = kQuotaKilobytes * 1000UL}};
};

TEST_CASE_FIXTURE(FollowerWithQuota, "cp safety: the quota of a follower stops the writes") {
  put_kilobytes(kQuotaKilobytes + 1);
  cluster.run(300);
  CHECK(cluster.put_now(2, "k", "v").reason == Reason::kNoSpace);
}

TEST_CASE_FIXTURE(FollowerWithQuota, "cp safety: Redis history does not enlarge a quota") {
  const DataRequest set{{"set", "redis", std::string(1000, 'x')}};
  for (int i = 0; i < 3 * kQuotaKilobytes; ++i) {
    REQUIRE(cluster.ask(2, TxnRequest{{}, {{set}}, {}, true}).outcome == Outcome::kOk);
  }
  cluster.run(1000);
  CHECK(cluster.base(1).bytes_live() < kQuotaKilobytes * 1000UL);
}

}  // namespace
}  // namespace capstan::test
