// Nodes whose flags disagree. Each scenario returns a violation, or an empty string.
#pragma once

#include <algorithm>
#include <array>
#include <string>

#include "tests/sim/quiet_cluster.h"
#include "tests/sim/restore_source.h"

namespace capstan::sim {

// n1 runs alone. The empty nodes n2 and n3 list all three.
inline std::string empty_pair_meets_lone_member(bool both_reach_it, bool restarts = false) {
  Counters counters;
  Options options;
  options.mode = Mode::kAp;
  options.nodes = 3;
  Cluster cluster(1, options, counters, {});
  cluster.node(0).lists_only_itself = true;
  cluster.node(0).start();
  REQUIRE(cluster.within(5 * kSecond, [&] { return cluster.node(0).machine()->ready(); }));
  if (!both_reach_it) {
    cluster.net->block(0, 2);
    cluster.net->block(2, 0);
  }
  cluster.node(1).start();
  cluster.node(2).start();
  if (restarts) {  // and n1 stays down
    cluster.within(kSecond, [] { return false; });
    for (const int number : {0, 1, 2}) cluster.node(number).crash(true);
    for (const int number : {1, 2}) cluster.node(number).start();
  }
  const bool founds = cluster.within(5 * kSecond, [&] {
    return cluster.node(1).machine()->lifecycle().record().founding ||
           cluster.node(2).machine()->lifecycle().record().founding;
  });
  return founds ? "the empty nodes have founded a second cluster" : cluster.world.what();
}

// n1 founds a cluster of its own, and then meets the restored members that list it.
inline std::string lone_founder_meets_restored_cluster(Mode mode) {
  Counters counters;
  Options options;
  options.mode = mode;
  options.nodes = 3;
  Cluster cluster(1, options, counters, {});
  cluster.node(0).lists_only_itself = true;
  cluster.node(0).start();
  REQUIRE(cluster.within(5 * kSecond, [&] { return cluster.node(0).machine()->ready(); }));
  const RestoreSource source(options, cluster.nodes);
  for (const int number : {1, 2}) {
    source.restore(cluster.node(number), cluster.world.rng.backups);
    cluster.node(number).start();
  }
  if (!cluster.within(10 * kSecond, [&] { return !cluster.node(0).running(); })) {
    return "n1 keeps its own cluster";
  }
  const bool serves = cluster.within(10 * kSecond, [&] {
    return cluster.node(1).running() && cluster.node(1).machine()->ready();
  });
  return serves ? "" : "the restored cluster does not serve";
}

// The first `damaged` members of a restored cluster restart with a corrupted lifecycle record.
inline std::string restored_members_lose_records(Mode mode, int damaged) {
  Counters counters;
  Options options;
  options.mode = mode;
  options.nodes = 3;
  Cluster cluster(1, options, counters, {});
  const RestoreSource source(options, cluster.nodes);
  for (const int number : {0, 1, 2}) {
    source.restore(cluster.node(number), cluster.world.rng.backups);
    cluster.node(number).start();
  }
  const auto all_ready = [&] {
    return std::ranges::all_of(std::array{0, 1, 2}, [&](int number) {
      return cluster.node(number).running() && cluster.node(number).machine()->ready();
    });
  };
  REQUIRE(cluster.within(10 * kSecond, all_ready));
  cluster.wait(kSecond);
  for (int number = 0; number < damaged; ++number) {
    cluster.node(number).crash(false);
    cluster.node(number).damage_lifecycle_record();
    cluster.node(number).start();
  }
  cluster.wait(3 * kSecond);
  return cluster.within(10 * kSecond, all_ready) ? "" : "a member stays outside";
}

}  // namespace capstan::sim
