// Scenarios with members that were restored from a backup. The mutant tests run them too.
#pragma once

#include <doctest/doctest.h>

#include <functional>

#include "tests/cp/engine/cp_cluster.h"

namespace capstan::test {

// Three stopped members that were all restored from one backup, which holds the key "old".
struct RestoredCluster {
  RestoredCluster() {
    cluster.put_now(cluster.elect(), "old", "v");
    restore = cluster.back_up(cluster.elect());
    for (int n = 1; n <= 3; ++n) cluster.crash(n);
    for (int n = 1; n <= 3; ++n) restore(n);
  }
  bool all_vote() { return cluster.is_normal(1) && cluster.is_normal(2) && cluster.is_normal(3); }

  CpCluster cluster{3};
  std::function<void(int)> restore;
};

// A follower is restored again while the only other copy of a write is down. The third member has
// missed the write, or with `both` is restored again too. Returns true if they elect no leader in
// the time that a running member needs to connect.
inline bool second_restore_elects_nobody(RestoredCluster& restored, bool both) {
  CpCluster& cluster = restored.cluster;
  for (int n = 1; n <= 3; ++n) cluster.start(n);
  const int leader = cluster.elect(), again = leader % 3 + 1, behind = again % 3 + 1;
  cluster.run(20);
  cluster.crash(behind);
  REQUIRE(cluster.put_now(leader, "new", "v").outcome == Outcome::kOk);
  cluster.crash(leader);
  cluster.crash(again);
  restored.restore(again);
  if (both) restored.restore(behind);
  cluster.drop<cp::Hello>();  // a vote must not overtake the peer's knowledge
  cluster.start(again);
  cluster.start(behind);
  cluster.run(both ? 50 : 200);
  cluster.filter = {};
  cluster.run(both ? 100 : 3 * static_cast<int>(cp::kRestoreWaitTicks));
  const bool nobody = cluster.leader() == 0;
  cluster.start(leader);
  return nobody;
}

}  // namespace capstan::test
