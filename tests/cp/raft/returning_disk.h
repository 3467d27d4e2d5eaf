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

// Both followers return on empty disks before their leader steps down. Returns true if they then
// refuse a write.
inline bool empty_followers_give_up_their_leader() {
  CpCluster cluster(3);
  const int leader = cluster.elect(), first = leader % 3 + 1, second = first % 3 + 1;
  cluster.put_now(leader, "k", "v");
  for (const int member : {first, second}) cluster.crash(member);
  for (const int member : {first, second}) {
    cluster.wipe(member);
    cluster.start(member);
  }
  REQUIRE(cluster.run_until([&] { return bool(cluster.engine(first).raft().leader()); }));
  cluster.run(300);
  return !cluster.engine(first).raft().leader() &&
         cluster.put_now(first, "k", "w").outcome == Outcome::kFailed;
}

}  // namespace capstan::test
