// A scenario with a disk that returns after its replacement. The mutant tests run it too.
#pragma once

#include <doctest/doctest.h>

#include "tests/cp/engine/cp_cluster.h"

namespace capstan::test {

// A follower gets a new disk, which helps to commit a write, and then its old disk again. The third
// member has seen both disks and has missed the write. Returns true if those two elect no leader.
inline bool returning_disk_elects_nobody(CpCluster& cluster) {
  const int leader = cluster.elect(), replaced = leader % 3 + 1, behind = replaced % 3 + 1;
  cluster.run(20);
  cluster.crash(replaced);
  const auto put_back = cluster.copy_disk(replaced);
  cluster.wipe(replaced);
  cluster.start(replaced);
  REQUIRE(cluster.run_until([&] { return cluster.is_normal(replaced); }));
  cluster.run(20);
  cluster.crash(behind);
  REQUIRE(cluster.put_now(leader, "k", "new").outcome == Outcome::kOk);
  cluster.crash(leader);
  cluster.crash(replaced);
  put_back();
  cluster.start(replaced);
  cluster.start(behind);
  cluster.run(200);
  const bool nobody = cluster.leader() == 0;
  cluster.start(leader);
  return nobody;
}

}  // namespace capstan::test
