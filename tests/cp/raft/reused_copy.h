// A scenario with one old copy that is started twice. The mutant tests run it too.
#pragma once

#include <doctest/doctest.h>

#include <set>

#include "tests/cp/engine/cp_cluster.h"

namespace capstan::test {

// Each of the other two members detects one of the rollbacks, and neither hears of the other one.
// Returns true if the copy recovers in two different incarnations.
inline bool reused_copy_gets_new_incarnations() {
  CpCluster cluster(3);
  const int first = cluster.elect(), copied = first % 3 + 1, second = copied % 3 + 1;
  const auto put_back = cluster.copy_disk(copied);
  for (int starts = 0; starts < 2; ++starts) {
    cluster.restart(copied);
    cluster.run(20);
  }
  cluster.crash(first);
  cluster.crash(second);
  std::set<Actor> incarnations;
  for (const int peer : {first, second}) {
    cluster.crash(copied);
    put_back();
    cluster.start(copied);
    cluster.start(peer);
    REQUIRE(cluster.run_until([&] { return !cluster.is_normal(copied); }));
    incarnations.insert(cluster.engine(copied).raft().hard_state().life);
    cluster.crash(peer);
  }
  return incarnations.size() == 2;
}

}  // namespace capstan::test
