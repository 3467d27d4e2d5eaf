// The Raft log of an AP cluster that has only its default keyspace again. A request for the keys of
// a dropped keyspace can still arrive, because a follower forwards it late.
#pragma once

#include <doctest/doctest.h>

#include <utility>

#include "tests/cp/engine/cp_cluster.h"

namespace capstan::test {

// A setting takes an epoch, as a keyspace does that has come and gone.
inline void use_an_epoch(CpCluster& cluster, int leader) {
  KeyspaceRequest change{.action = KeyspaceRequest::Action::kConfigure, .rule = {}};
  change.rule.mode = Mode::kAp;
  change.rule.consistency = parse_consistency("quorum").value();
  REQUIRE(cluster.ask(leader, std::move(change)).outcome == Outcome::kOk);
}

inline bool refuses_keys_after_last_drop() {
  CpCluster cluster({.own = Mode::kAp});
  const int leader = cluster.elect();
  use_an_epoch(cluster, leader);
  return cluster.put_now(leader, "k", "v").reason == Reason::kWrongEpoch &&
         cluster.get_now(leader, "k").reason == Reason::kWrongEpoch;
}

}  // namespace capstan::test
