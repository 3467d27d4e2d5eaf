// Expiring keys in CP mode (datatypes/expiry.h).
#include "cp/engine/lease_clock.h"

#include <doctest/doctest.h>

#include <string>
#include <vector>

#include "tests/cp/engine/expired_reads.h"
#include "tests/cp/engine/rig.h"

using namespace capstan;
using test::CpCluster;
using test::Elected;

namespace {

DataResult run(CpCluster& cluster, int n, std::vector<std::string> args) {
  const Reply reply = cluster.ask(n, TxnRequest{{}, {{DataRequest{std::move(args)}}}, {}, true});
  REQUIRE(reply.outcome == Outcome::kOk);
  return std::get<DataResult>(std::get<TxnResult>(reply.body).responses.at(0).result);
}
std::int64_t number(const DataResult& result) { return std::get<std::int64_t>(result.value); }

bool there(CpCluster& cluster, int n, const std::string& key) {
  return cluster.engine(n).mvcc().get(key).has_value();
}

constexpr Micros kClockError = 3 * 3'600 * kSecond;

void stop_all_for(CpCluster& cluster, Micros downtime) {
  for (int n = 1; n <= 3; ++n) cluster.crash(n);
  cluster.skip(downtime);
}

}  // namespace

TEST_CASE_FIXTURE(
    Elected, "cp expiry: a key is there until its moment and goes soon after, on every member") {
  run(cluster, follower, {"set", "k", "v", "px", "1500"});
  run(cluster, follower, {"sadd", "s", "a", "b"});
  CHECK(number(run(cluster, follower, {"pexpire", "s", "1500"})) == 1);
  const Micros since = cluster.now();
  REQUIRE(cluster.run_until([&] { return !there(cluster, leader, "k"); }));
  CHECK(cluster.now() - since >= 1'400 * kMillisecond);
  CHECK(cluster.now() - since <= 1'600 * kMillisecond);
  cluster.run(10);
  for (int n = 1; n <= 3; ++n) {
    CHECK(!there(cluster, n, "k"));
    CHECK(number(run(cluster, n, {"scard", "s"})) == 0);
    CHECK(number(run(cluster, n, {"pttl", "s"})) == -2);
    CHECK(!cluster.engine(n).mvcc().moments().any());
  }
}

TEST_CASE("cp expiry: moments survive leaders and snapshots of the state") {
  CpCluster cluster({.members = 3, .checkpoint_table_bytes = 1});
  int leader = cluster.elect();
  run(cluster, leader, {"set", "k", "v", "px", "4000"});
  run(cluster, leader, {"set", "stays", "v", "px", "4000"});
  const Micros since = cluster.now();
  cluster.run(100);
  cluster.crash(leader);
  const int dead = leader;
  leader = cluster.elect();
  cluster.start(dead);
  CHECK(number(run(cluster, leader, {"persist", "stays"})) == 1);
  REQUIRE(cluster.run_until([&] { return !there(cluster, leader, "k"); }));
  CHECK(cluster.now() - since >= 4 * kSecond);
  CHECK(cluster.now() - since <= 8 * kSecond);
  cluster.run(500);
  CHECK(there(cluster, dead, "stays"));
  CHECK(!there(cluster, dead, "k"));
}

TEST_CASE("cp expiry: what takes a moment away, and what keeps it") {
  CpCluster cluster(1);
  cluster.elect();
  for (const char* key : {"put", "deleted", "counted"}) {
    run(cluster, 1, {"set", key, "1", "px", "2000"});
  }
  CHECK(cluster.ask(1, PutRequest{"put", ""}).outcome == Outcome::kOk);
  CHECK(cluster.ask(1, DeleteRangeRequest{{"deleted", ""}}).outcome == Outcome::kOk);
  run(cluster, 1, {"incr", "deleted"});
  run(cluster, 1, {"incr", "counted"});
  CHECK(number(run(cluster, 1, {"pttl", "put"})) == -1);
  CHECK(number(run(cluster, 1, {"pttl", "deleted"})) == -1);
  cluster.run(400);
  CHECK(there(cluster, 1, "put"));
  CHECK(there(cluster, 1, "deleted"));
  CHECK(!there(cluster, 1, "counted"));
}

TEST_CASE("cp expiry: downtime counts for keys and not for leases") {
  CpCluster cluster(3);
  cluster.elect();
  run(cluster, 1, {"set", "far", "v", "pxat", "4000000000123"});
  run(cluster, 1, {"set", "near", "v", "px", "5000"});
  cluster.ask(1, LeaseGrantRequest{.ttl = 5, .id = 1});
  stop_all_for(cluster, 60 * kSecond);
  for (int n = 1; n <= 3; ++n) cluster.start(n);
  const auto first_read = cluster.get(2, "near");
  run(cluster, 1, {"set", "first write", "v", "px", "5000"});
  CHECK(test::value_of(cluster.wait(first_read)) == "(none)");
  cluster.run(100);
  CHECK(there(cluster, 1, "first write"));
  CHECK(number(run(cluster, 3, {"pexpiretime", "far"})) == 4'000'000'000'123);
  CHECK(cluster.engine(1).leases().holds(1));
}

TEST_CASE("cp expiry: a wrong clock on the leader changes no deadline") {
  for (const Micros error : {kClockError, -kClockError}) {
    for (const bool third_is_down : {false, true}) {
      CpCluster cluster(3);
      const int leader = cluster.elect();
      run(cluster, leader, {"set", "before", "v", "px", "60000"});
      if (third_is_down) cluster.crash(leader % 3 + 1);
      cluster.clock_errors[leader] = error;
      cluster.run(1'100);  // longer than a clock sample lasts
      CHECK(there(cluster, leader, "before"));
      run(cluster, leader, {"set", "after", "v", "px", "500"});
      CHECK(number(run(cluster, leader, {"pexpiretime", "after"})) == cluster.wall() / 1000 + 500);
      cluster.run(60);
      CHECK(!there(cluster, leader, "after"));
    }
  }
}

TEST_CASE("cp expiry: two members that start with different clocks expire nothing early") {
  for (const Micros error : {kClockError, -kClockError}) {
    CpCluster cluster(3);
    cluster.elect();
    run(cluster, 1, {"set", "before", "v", "px", "60000"});
    stop_all_for(cluster, kSecond);
    cluster.clock_errors[1] = error;
    cluster.start(1);
    cluster.start(2);
    run(cluster, cluster.elect(), {"set", "during", "v", "px", "60000"});
    cluster.start(3);
    cluster.run(200);
    CHECK(there(cluster, 1, "before"));
    CHECK(there(cluster, 1, "during"));
  }
}

TEST_CASE("cp expiry: the replicated time follows a corrected clock back") {
  CpCluster cluster(1);
  cluster.clock_errors[1] = kClockError;
  run(cluster, cluster.elect(), {"set", "a", "v", "px", "60000"});
  cluster.clock_errors[1] = 0;
  run(cluster, 1, {"set", "b", "v", "pxat", std::to_string(cluster.wall() / 1000 + 500)});
  CHECK(number(run(cluster, 1, {"pttl", "b"})) == 500);
}

TEST_CASE("cp expiry: deadlines of cluster version 1 carry over") {
  CpCluster cluster({.members = 3, .checkpoint_table_bytes = 1});
  cluster.version = ClusterVersion::k1;
  const int leader = cluster.elect();
  cluster.run(10);
  const std::int64_t deadline = cluster.wall() / 1000 + 20'000;
  run(cluster, leader, {"set", "k", "v", "pxat", std::to_string(deadline)});
  CHECK(number(run(cluster, leader, {"pexpiretime", "k"})) == deadline);
  cluster.run(70);
  CHECK(!cluster.engine(leader).mvcc().clock().absolute());
  cluster.version = ClusterVersion::k2;
  CHECK(number(run(cluster, leader, {"pexpiretime", "k"})) == deadline);
  stop_all_for(cluster, 18 * kSecond);
  for (int n = 1; n <= 3; ++n) cluster.start(n);
  CHECK(number(run(cluster, cluster.elect(), {"pexpiretime", "k"})) == deadline);
  REQUIRE(cluster.run_until([&] { return !there(cluster, 1, "k"); }));
  CHECK(cluster.wall() / 1000 == deadline);
}

TEST_CASE("cp expiry: a clock step to before the upgrade moves no deadline") {
  CpCluster cluster({.members = 1, .checkpoint_table_bytes = 1});
  cluster.version = ClusterVersion::k1;
  run(cluster, cluster.elect(), {"set", "old", "v", "px", "60000"});
  cluster.version = ClusterVersion::k2;
  const std::int64_t deadline = number(run(cluster, 1, {"pexpiretime", "old"}));
  cluster.clock_errors[1] = -kClockError;
  run(cluster, 1, {"set", "new", "v", "px", "500"});
  CHECK(number(run(cluster, 1, {"pttl", "new"})) == 500);
  cluster.restart(1);
  cluster.run(100);
  CHECK(!there(cluster, 1, "new"));
  cluster.clock_errors[1] = 0;
  cluster.run(200);
  CHECK(number(run(cluster, 1, {"pexpiretime", "old"})) == deadline);
}

TEST_CASE("cp expiry: no request sees a key at or after its deadline") {
  for (std::uint64_t seed = 1; seed <= 6; ++seed) {
    CAPTURE(seed);
    CHECK(test::first_expired_result(seed, seed % 2 == 0 ? 0 : 6'000) == "");
  }
}

TEST_CASE_FIXTURE(Elected, "cp expiry: a range delete reports none of many expired keys") {
  constexpr int kExpired = 6'000;
  const std::int64_t deadline = cluster.wall() / kMillisecond + 1'000;
  TxnRequest fill{{}, {{DataRequest{{"set", "k-stays", "v"}}}}, {}, true};
  for (int i = 0; i < kExpired; ++i) {
    const std::string key = "k" + std::to_string(i);
    fill.success.push_back({DataRequest{{"set", key, "v", "pxat", std::to_string(deadline)}}});
  }
  REQUIRE(cluster.ask(leader, std::move(fill)).outcome == Outcome::kOk);
  while (cluster.wall() / kMillisecond < deadline - 20) cluster.run();
  cluster.skip(deadline * kMillisecond - cluster.wall() + kMillisecond);
  const Reply reply = cluster.ask(leader, DeleteRangeRequest{{"k", "l"}, true});
  CHECK(std::get<DeleteRangeResult>(reply.body).deleted == 1);
  CHECK(std::get<DeleteRangeResult>(reply.body).prevs.size() == 1);
}

TEST_CASE_FIXTURE(Elected, "cp expiry: a serializable read hides expired keys without a quorum") {
  run(cluster, leader, {"set", "k", "v", "px", "2000"});
  cluster.run(10);
  cluster.cut({follower});
  cluster.run(100);
  CHECK(test::value_of(cluster.wait(cluster.get(follower, "k", true))) == "v");
  cluster.run(100);
  CHECK(there(cluster, follower, "k"));
  CHECK(test::value_of(cluster.wait(cluster.get(follower, "k", true))) == "(none)");
}

TEST_CASE_FIXTURE(test::LeaderRig, "lease clock: a stall does not count; expiry is proposed once") {
  cp::LeaseClock leases(ctx);
  leases.tick();
  apply(LeaseGrantRequest{.ttl = 2, .id = 1});
  for (int stalls = 1; stalls <= 12; ++stalls) {  // each counts as one election timeout, 250 ms
    pass(60 * kSecond);
    leases.tick();
    leases.propose_expiries();
    if (stalls != 9) CHECK(raft.log().last_index().value == (stalls < 9 ? 1 : 2));
  }
}
