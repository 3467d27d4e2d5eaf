// Scenarios in which an empty member decides whether it founds or joins. The mutant tests run them
// too.
#pragma once

#include <doctest/doctest.h>

#include "tests/cp/engine/cp_cluster.h"

namespace capstan::test {

// Members 4 and 5 replace 1 and 2, and write "k". Member 3 then loses its disk.
inline bool rejoins_with_outdated_list(CpCluster& cluster) {
  using Action = MemberChangeRequest::Action;
  for (const int n : {4, 5}) {
    const MemberChangeRequest add{Action::kAdd, CpCluster::id(n), CpCluster::member(n).peer};
    REQUIRE(cluster.ask(cluster.elect(), add).outcome == Outcome::kOk);
    cluster.join(n);
    REQUIRE(cluster.run_until([&] { return cluster.is_normal(n); }));
    cluster.run(100);
  }
  cluster.ask(cluster.elect(), MoveLeaderRequest{CpCluster::id(4)});
  for (const int n : {1, 2}) {
    const MemberChangeRequest remove{Action::kRemove, CpCluster::id(n)};
    REQUIRE(cluster.ask(cluster.elect(), remove).outcome == Outcome::kOk);
    cluster.run(100);
    cluster.crash(n);
  }
  REQUIRE(cluster.put_now(4, "k", "v").outcome == Outcome::kOk);
  cluster.crash(3);
  cluster.wipe(3);
  cluster.start(3);
  return cluster.run_until([&] { return cluster.is_normal(3); });
}

inline bool forms_with_damaged_founder() {
  CpCluster cluster(3);
  cluster.cut({3});
  cluster.run(10);
  cluster.crash(3);
  cluster.lose_wal(3);
  cluster.heal();
  cluster.start(3);
  return cluster.run_until([&] { return cluster.leader() != 0; });
}

// Member 1 hears only that member 3 is empty. The other two form, and member 2 loses its disk.
inline bool forms_once() {
  CpCluster cluster(3);
  cluster.filter = [](int from, int to, const cp::Message& message) {
    const auto* hello = std::get_if<cp::Hello>(&message.body);
    return to != 1 || (from == 3 && hello != nullptr && hello->standing == cp::Standing::kFresh);
  };
  REQUIRE(cluster.put_now(cluster.elect(), "k", "v").outcome == Outcome::kOk);
  cluster.crash(3);
  cluster.crash(2);
  cluster.wipe(2);
  cluster.filter = nullptr;
  cluster.start(2);
  cluster.run(200);
  if (cluster.leader() != 0) return false;
  cluster.start(3);
  return value_of(cluster.get_now(cluster.elect(), "k")) == "v";
}

}  // namespace capstan::test
