#include "cp/engine/lag_monitor.h"

#include <doctest/doctest.h>

#include <string>

#include "tests/cp/engine/cp_cluster.h"

namespace capstan::cp {
namespace {

TEST_CASE_FIXTURE(test::Elected, "lag: a follower that hears the leader may still be behind") {
  REQUIRE(cluster.run_until([&] { return cluster.engine(follower).caught_up(); }));
  CHECK(cluster.engine(leader).caught_up());
  cluster.crash(follower);
  cluster.put_keys(leader, 20);
  cluster.drop<Append>(follower);
  cluster.start(follower);
  cluster.run(50);
  CHECK(cluster.engine(follower).ready());
  CHECK(!cluster.engine(follower).caught_up());
  cluster.filter = {};
  REQUIRE(cluster.run_until([&] { return cluster.engine(follower).caught_up(); }));
  CHECK(cluster.engine(follower).applied() == cluster.engine(leader).applied());
  CHECK(!cluster.engine(follower).incoming_transfer());
}

TEST_CASE_FIXTURE(test::Elected, "lag: short stalls under load change nothing, a long one does") {
  REQUIRE(cluster.run_until([&] { return cluster.engine(follower).caught_up(); }));
  const auto stall = [&](Micros duration) {
    bool always = true;
    cluster.disk(follower).held = true;
    for (Micros time = 0; time < duration; time += kTick) {
      cluster.put(leader, "k", "v");
      cluster.run();
      always = always && cluster.engine(follower).caught_up();
    }
    cluster.disk(follower).held = false;
    cluster.run();
    return always;
  };
  for (int i = 0; i < 3; ++i) CHECK(stall(2 * LagMonitor::kPrompt));
  CHECK(!stall(LagMonitor::kLate + kSecond));
  CHECK(cluster.run_until([&] { return cluster.engine(follower).caught_up(); }));
}

TEST_CASE("lag: a member reports the progress of a snapshot") {
  test::CpCluster cluster({.checkpoint_table_bytes = 4096, .log_window_bytes = 0});
  const int leader = cluster.elect(), follower = test::follower_of(cluster, leader);
  cluster.crash(follower);
  cluster.put_keys(leader, 100, std::string(1000, 'v'));
  cluster.start(follower);
  cluster.disk(follower).checkpoints_held = true;
  REQUIRE(
      cluster.run_until([&] { return cluster.engine(follower).incoming_transfer().has_value(); }));
  const auto transfer = cluster.engine(follower).incoming_transfer().value_or(Engine::Transfer{});
  CHECK(transfer.done_bytes > 0);
  CHECK(transfer.total_bytes >= transfer.done_bytes);
  CHECK(!cluster.engine(follower).caught_up());
  cluster.disk(follower).checkpoints_held = false;
  REQUIRE(cluster.run_until([&] { return cluster.engine(follower).caught_up(); }));
  CHECK(!cluster.engine(follower).incoming_transfer());
}

}  // namespace
}  // namespace capstan::cp
