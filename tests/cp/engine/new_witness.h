// A scenario with a witness that does not know its role yet. The mutant tests run it too.
#pragma once

#include <doctest/doctest.h>

#include "tests/cp/engine/cp_cluster.h"

namespace capstan::test {

// The witness forwards a write, which commits. It then receives that entry without its commands,
// together with an entry of a later term. Returns true if the outcome of the write is `unknown`.
inline bool new_witness_reports_unknown() {
  CpCluster cluster(2);
  const int leader = cluster.elect(), other = leader % 2 + 1;
  MemberChangeRequest add{MemberChangeRequest::Action::kAdd, CpCluster::id(3),
                          CpCluster::member(3).peer};
  add.witness = true;
  REQUIRE(cluster.ask(leader, add).outcome == Outcome::kOk);
  cluster.join(3);
  cluster.drop<cp::Append>(3);
  REQUIRE(cluster.run_until([&] { return bool(cluster.engine(3).raft().leader()); }));
  const auto write = cluster.put(3, "k", "v");
  cluster.run(2);
  REQUIRE(value_of(cluster.get_now(leader, "k")) == "v");
  REQUIRE(cluster.ask(leader, MoveLeaderRequest{CpCluster::id(other)}).outcome == Outcome::kOk);
  cluster.run(20);
  REQUIRE(!*write);
  cluster.filter = nullptr;
  return cluster.wait(write).outcome == Outcome::kUnknown;
}

}  // namespace capstan::test
