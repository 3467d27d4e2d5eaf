#include "cp/engine/quorum_monitor.h"

#include <doctest/doctest.h>

#include "tests/cp/engine/cp_cluster.h"
#include "tests/cp/engine/rig.h"

namespace capstan::cp {
namespace {

TEST_CASE_FIXTURE(test::FollowerRig, "quorum monitor: a stuck election and a lost quorum differ") {
  for (int timeouts = 0; timeouts <= 3; ++timeouts) {
    quorum.on_message(test::k2);
    quorum.tick();
    CHECK(quorum.unavailable() == (timeouts == 3));
    pass(config.election_timeout);
  }
  CHECK(quorum.refusal("").reason == Reason::kNoLeader);
  quorum.tick();
  CHECK(quorum.refusal("").detail.contains("no quorum. n1 reaches 1 of 3 voters (needs 2)"));
}

TEST_CASE("quorum monitor: a member that is ready after a partition accepts a write") {
  test::CpCluster cluster(3);
  const int follower = test::follower_of(cluster, cluster.elect());
  for (int ticks = 100; ticks < 110; ++ticks) {
    cluster.cut({follower});
    cluster.run(ticks);
    cluster.heal();
    REQUIRE(cluster.run_until([&] { return cluster.engine(follower).ready(); }));
    CHECK(cluster.put_now(follower, "k", "v").outcome == Outcome::kOk);
  }
}

}  // namespace
}  // namespace capstan::cp
