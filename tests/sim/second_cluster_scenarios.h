// Two clusters with the same names, and members that resemble strangers. Each scenario returns its
// violation, or "".
#pragma once

#include <doctest/doctest.h>

#include <algorithm>
#include <string>
#include <utility>

#include "tests/sim/quiet_cluster.h"
#include "tests/sim/second_cluster.h"

namespace capstan::sim {

// The first cluster is ready and has a key. The second one has not started.
class TwoClusters : public QuietCluster {
 public:
  explicit TwoClusters(Mode mode, bool restored = false)
      : QuietCluster(mode, 3, options_with_second(restored)) {
    REQUIRE(insist(0, PutRequest{.key = "first", .value = "v"}));
    cluster.wait(kSecond);
  }

  void run(Micros duration) {
    cluster.within(
        duration,
        [this] {
          second.write();
          second.check();
          return false;
        },
        50 * kMillisecond);
  }
  // The member restarts on another host. The flags of the others stay as they are.
  void move(int number) {
    SimNode& node = cluster.node(number);
    node.crash(false);
    node.hosts[node.name()] = "new-" + node.name();
    node.new_address = "new-" + node.name() + ":2380";
    node.start();
    run(3 * kSecond);
  }
  // The second cluster stops, and the first one must be whole again.
  std::string finish() {
    run(3 * kSecond);
    second.stop();
    for (int number = 0; number < 3 && !cluster.world.failed(); ++number) {
      if (!cluster.node(number).running()) cluster.node(number).start();
    }
    for (int number = 0; number < 3 && !cluster.world.failed(); ++number) {
      if (!becomes_ready(number) || !has_key(number, "first")) return "a member stays outside";
    }
    return cluster.world.what();
  }

  SecondCluster second{cluster};

 private:
  static Options options_with_second(bool restored) {
    Options options;
    options.restored = restored;
    options.second_cluster = true;
    return options;
  }
};

enum class RealMember : std::uint8_t { kRuns, kIsStopped, kRestarts };

inline std::string clusters_share_address(Mode mode, SecondCluster::Mistake mistake, bool restored,
                                          RealMember real) {
  TwoClusters world(mode, restored);
  const bool is_copied = mistake == SecondCluster::Mistake::kCopiedAddress;
  world.second.prepare(mistake, is_copied ? 2 : 0, restored);
  if (real == RealMember::kIsStopped) world.cluster.node(0).crash(false);
  world.second.start_nodes();
  world.run(2 * kSecond);
  if (mistake == SecondCluster::Mistake::kMovedToAddress) world.second.move(0);
  if (real == RealMember::kRestarts) world.cluster.node(0).crash(false);
  return world.finish();
}

// Two members of the second cluster have run without the third, and one of them moves.
inline std::string incomplete_cluster_moves_in() {
  TwoClusters world(Mode::kAp);
  world.second.prepare(SecondCluster::Mistake::kMovedToAddress, 0, false);
  for (const int number : {0, 1}) world.cluster.foreign.at(number).start();
  world.run(2 * kSecond);
  world.cluster.node(0).crash(false);
  world.second.move(0);
  return world.finish();
}

// n3 is alone, and both addresses that it dials have passed to the second cluster.
inline std::string strangers_surround_member() {
  TwoClusters world(Mode::kAp);
  world.second.prepare(SecondCluster::Mistake::kMovedToAddress, 0, false);
  world.second.start_nodes();
  world.run(2 * kSecond);
  for (const int number : {0, 1}) world.cluster.node(number).crash(false);
  for (const int number : {0, 1}) world.second.move(number);
  return world.finish();
}

// n1 has moved and is down. An empty node starts at its old address with the first member list.
inline std::string former_address_is_reused(Mode mode) {
  TwoClusters world(mode);
  world.move(0);
  world.cluster.node(0).crash(false);
  world.cluster.foreign.at(0).start();
  return world.finish();
}

// n3 moves. It and n2 get new disks with the current list, and then n1 with the first list.
inline std::string first_list_outlives_its_disks(Mode mode) {
  TwoClusters world(mode);
  world.move(2);
  world.cluster.node(1).hosts = world.cluster.node(2).hosts;
  for (const int number : {1, 2, 0}) {
    world.replace_disk(number);
    if (!world.becomes_ready(number)) return "a new disk is refused";
    world.run(kSecond);
  }
  return world.finish();
}

inline std::string restored_members_move(Mode mode) {
  TwoClusters world(mode, true);
  for (const int number : {0, 1, 2}) world.move(number);
  const bool is_linked = std::ranges::all_of(world.cluster.nodes, [](const auto& node) {
    return node->machine()->lifecycle().has_link();
  });
  return is_linked ? world.finish() : "a moved member is refused";
}

// n1 is isolated while the others are restored again. Each side adds a member.
inline std::string restored_majority_grows() {
  Options options;
  options.restored = true;
  options.spares = 2;
  QuietCluster world(Mode::kAp, 3, options);
  Cluster& cluster = world.cluster;
  world.set_links(0, &Network::block);
  const RestoreSource source(cluster.options, cluster.nodes);
  for (const int number : {1, 2}) cluster.node(number).crash(false);
  for (const int number : {1, 2}) {
    source.restore(cluster.node(number), cluster.world.rng.backups);
    cluster.node(number).start();
  }
  for (const auto& [at, number] : {std::pair{1, 3}, std::pair{0, 4}}) {
    SimNode& added = cluster.node(number);
    added.renew();
    REQUIRE(world.insist(at, MemberChangeRequest{.action = MemberChangeRequest::Action::kAdd,
                                                 .member = added.id(),
                                                 .peer = added.address()}));
  }
  cluster.node(3).start();
  cluster.wait(2 * kSecond);
  world.set_links(0, &Network::unblock);
  return world.becomes_ready(3) ? cluster.world.what() : "n1 stays outside";
}

// A new cluster has run on all hosts of an earlier one. A directory of the earlier one returns.
inline std::string earlier_cluster_returns() {
  TwoClusters world(Mode::kAp);
  for (const auto& node : world.cluster.nodes) node->crash(false);
  world.second.prepare(SecondCluster::Mistake::kFoundedAtAddress, 0, false);
  for (const auto& node : world.cluster.foreign) node->hosts.clear();
  world.second.start_nodes();
  world.run(2 * kSecond);
  world.cluster.foreign.at(0).crash(false);
  world.cluster.node(0).start();
  return world.finish();
}

}  // namespace capstan::sim
