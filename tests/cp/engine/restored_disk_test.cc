#include <doctest/doctest.h>

#include "tests/cp/engine/restored_disks.h"

namespace capstan::test {
namespace {

TEST_CASE_FIXTURE(RestoredCluster, "restore: the members form a cluster once all have started") {
  SUBCASE("all are restored") {}
  SUBCASE("one is empty") { cluster.wipe(3); }
  cluster.start(1);
  cluster.start(2);
  cluster.run(100);
  CHECK(cluster.leader() == 0);
  cluster.restart(2);
  cluster.start(3);
  REQUIRE(cluster.run_until([&] { return all_vote(); }));
  cluster.run();
  for (int n = 1; n <= 3; ++n) CHECK(value_of(cluster.get_now(n, "old")) == "v");
}

TEST_CASE_FIXTURE(RestoredCluster, "restore: a majority forms the cluster, as in release 0.2.0") {
  cluster.start(1);
  cluster.run(2 * static_cast<int>(cp::kRestoreWaitTicks));
  CHECK_FALSE(cluster.is_normal(1));
  cluster.start(2);
  cluster.run(static_cast<int>(cp::kRestoreWaitTicks));
  REQUIRE(cluster.put_now(cluster.elect(), "new", "v").outcome == Outcome::kOk);
  SUBCASE("the third member is restored") {}
  SUBCASE("the third member is empty") { cluster.wipe(3); }
  cluster.start(3);
  REQUIRE(cluster.run_until([&] { return all_vote(); }));
  cluster.run();
  for (const char* key : {"old", "new"}) CHECK(value_of(cluster.get_now(3, key)) == "v");
}

TEST_CASE_FIXTURE(RestoredCluster, "restore: empty members do not outvote a restored one") {
  cluster.wipe(2);
  cluster.wipe(3);
  for (int n = 1; n <= 3; ++n) cluster.start(n);
  cluster.run(2 * static_cast<int>(cp::kRestoreWaitTicks));
  CHECK(cluster.leader() == 0);
}

TEST_CASE_FIXTURE(RestoredCluster, "restore: a member that is restored again loses no write") {
  CHECK(second_restore_elects_nobody(*this, false));
  REQUIRE(cluster.run_until([&] { return all_vote(); }));
  for (int n = 1; n <= 3; ++n) CHECK(value_of(cluster.get_now(n, "new")) == "v");
}

TEST_CASE_FIXTURE(RestoredCluster,
                  "restore: a majority that is restored again yields to the rest") {
  CHECK(second_restore_elects_nobody(*this, true));
  cluster.run(2 * static_cast<int>(cp::kRestoreWaitTicks));
  CHECK(cluster.leader() == 0);
}

}  // namespace
}  // namespace capstan::test
