// Scenarios with one old copy that is started twice. The mutant tests run them too.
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

// A follower has learned a member's incarnation from a leader. The leader and the member have both
// lost it since. Returns true if the member's replies count once that follower leads.
inline bool relayed_incarnation_is_superseded() {
  CpCluster cluster(3);
  const int first = cluster.elect(), copied = first % 3 + 1, second = copied % 3 + 1;
  cluster.run(20);
  cp::Heartbeat heartbeat;
  heartbeat.restoring = CpCluster::id(copied);
  heartbeat.life = cluster.engine(copied).raft().hard_state().life;
  heartbeat.life.incarnation += 1000;
  cluster.inject(first, second, {cluster.engine(first).raft().term(), heartbeat});
  cluster.run(100);
  REQUIRE(cluster.ask(first, MoveLeaderRequest{CpCluster::id(second)}).outcome == Outcome::kOk);
  cluster.run(100);
  cluster.crash(first);
  return cluster.put_now(second, "k", "v").outcome == Outcome::kOk;
}

}  // namespace capstan::test
