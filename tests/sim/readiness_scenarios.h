// Returning nodes, default levels and replacements. Each scenario returns its violation, or "".
#pragma once

#include <doctest/doctest.h>

#include <algorithm>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <variant>
#include <vector>

#include "ap/engine/engine.h"
#include "tests/sim/level_scenarios.h"
#include "tests/sim/membership_scenarios.h"

namespace capstan::sim {

inline Options at_default_level(std::string_view levels, int spares = 0) {
  Options options = with_spares(spares);
  options.consistency = parse_consistency(levels).value();
  return options;
}

template <class... Bodies>
bool is_gossip(const node::PeerMessage& message) {
  const auto* gossip = std::get_if<ap::Message>(&message);
  return gossip != nullptr && (std::holds_alternative<Bodies>(gossip->body) || ...);
}

class ReadinessCluster : public QuietCluster {
 public:
  using QuietCluster::QuietCluster;

  node::Machine& machine(int node) { return *cluster.node(node).machine(); }
  bool is_ready(int node) { return cluster.node(node).running() && machine(node).ready(); }
  // Whether the condition holds at every millisecond of the duration.
  bool always(Micros duration, const std::function<bool()>& condition) {
    return !cluster.within(duration, [&] { return !condition(); }) && !cluster.world.failed();
  }
  void put(int node, const std::string& key) {
    REQUIRE(insist(node, PutRequest{.key = key, .value = "v"}));
  }
  void create_ap_keyspace(const std::string& prefix, std::string_view levels = "default") {
    KeyspaceRequest create = change(KeyspaceRequest::Action::kCreate, prefix, Mode::kAp);
    create.rule.consistency = parse_consistency(levels).value();
    REQUIRE(insist(0, create));
    cluster.wait(3 * kSecond);
  }
  void stall_writes_to(const std::vector<int>& nodes) {
    cluster.net->drop = [nodes](int, int to, const node::PeerMessage& message) {
      return std::ranges::count(nodes, to) > 0 && carries_ap_writes(message);
    };
  }
  // Calls `action` repeatedly until the end of the scenario.
  void every(Micros interval, const std::function<void()>& action) {
    cluster.world.after(interval, [this, interval, action] {
      action();
      every(interval, action);
    });
  }
  // The nodes alternate reads and writes at the default level.
  void start_load(const std::vector<int>& nodes) {
    every(5 * kMillisecond, [this, nodes] {
      const int node = nodes[sent_ % nodes.size()];
      const bool writes = sent_++ / nodes.size() % 2 == 0;
      cluster.node(node).submit(writes ? RequestBody(kLevelPut) : RequestBody(kLevelGet),
                                [this, start = cluster.world.now()](const Reply& reply) {
                                  if (reply.outcome != Outcome::kOk) failure_ = reply.detail;
                                  if (cluster.world.now() - start > kSecond) failure_ = "a stall";
                                });
    });
  }
  // A failed oracle, or a request of the load that was slow or not `ok`.
  std::string outage() const { return cluster.world.failed() ? cluster.world.what() : failure_; }

 private:
  std::size_t sent_ = 0;
  std::string failure_;
};

// ---- The backlog --------------------------------------------------------------------------------

enum class Absence : std::uint8_t { kRestart, kPause, kPartition };
enum class Missed : std::uint8_t { kDefaultKeyspace, kOtherKeyspace, kNewKeyspace };

inline std::string links_drop_during_backlog() {
  ReadinessCluster world(Mode::kAp);
  world.cluster.node(2).crash(false);
  world.put(0, "missed");
  world.stall_writes_to({2});
  world.cluster.node(2).start();
  world.cluster.wait(3 * kSecond);
  world.set_links(2, &Network::block);
  REQUIRE(world.cluster.within(kSecond, [&] { return !world.machine(2).lifecycle().has_link(); }));
  world.set_links(2, &Network::unblock);
  if (!world.always(2 * kSecond, [&] { return !world.is_ready(2); })) return "it is ready early";
  world.cluster.net->drop = nullptr;
  return world.becomes_ready(2) ? "" : "it stays unready";
}

// The last node misses a write. It returns, but replicated writes reach it only after two seconds.
inline std::string node_returns(Mode mode, Absence absence, Missed missed) {
  ReadinessCluster world(mode);
  SimNode& node = world.cluster.node(2);
  if (missed == Missed::kOtherKeyspace) world.create_ap_keyspace("k/");
  if (missed == Missed::kNewKeyspace) world.create_ap_keyspace("earlier/");
  if (absence == Absence::kRestart) node.crash(false);
  if (absence == Absence::kPause) node.pause();
  if (absence == Absence::kPartition) world.set_links(2, &Network::block);
  world.cluster.wait(3 * kSecond);
  if (missed == Missed::kNewKeyspace) world.create_ap_keyspace("k/");
  world.put(0, "k/missed");
  const bool is_isolated_ap = absence == Absence::kPartition && mode == Mode::kAp;
  if (is_isolated_ap) world.put(2, "of the minority");
  if (is_isolated_ap && !world.is_ready(2)) return "an isolated node is unready";

  // The node meets its peers before the Raft log tells it of the new keyspace.
  const Micros log_from =
      missed == Missed::kNewKeyspace ? world.cluster.world.now() + 700 * kMillisecond : 0;
  world.cluster.net->drop = [&](int, int to, const node::PeerMessage& message) {
    const bool is_log = to == 2 && std::holds_alternative<cp::Message>(message);
    return QuietCluster::carries_ap_writes(message) ||
           (is_log && world.cluster.world.now() < log_from);
  };
  if (absence == Absence::kRestart) node.start();
  if (absence == Absence::kPause) {
    node.resume();
    world.cluster.wait(kMillisecond);
  }
  if (absence == Absence::kPartition) {
    world.set_links(2, &Network::unblock);
    world.cluster.within(kSecond, [&] { return world.machine(2).lifecycle().has_link(); });
  }
  if (!world.always(2 * kSecond, [&] { return !world.is_ready(2); })) return "it is ready early";
  if (!world.is_ready(0) || !world.is_ready(1)) return "the majority is unready";
  if (!world.machine(2).assess().problem.contains("that it has missed")) return "a wrong cause";
  world.cluster.net->drop = nullptr;
  if (!world.becomes_ready(2)) return "it stays unready";
  return world.has_key(2, "k/missed") ? "" : "it is ready without the write";
}

// Every node has written on its side, and no side has a majority.
inline std::string minorities_heal(const std::vector<std::vector<int>>& sides, int nodes) {
  ReadinessCluster world(Mode::kAp, nodes);
  const int cut = world.cluster.faults->cut(sides);
  world.cluster.wait(3 * kSecond);
  for (int node = 0; node < nodes; ++node) {
    for (int i = 0; i <= node; ++i) world.put(node, std::to_string(node));
  }
  world.cluster.net->drop = [](int, int, const node::PeerMessage& message) {
    return QuietCluster::carries_ap_writes(message);
  };
  world.cluster.faults->lift(cut);
  if (!world.always(3 * kSecond, [&] { return world.is_ready(nodes - 1); })) {
    return "the node with the most writes is unready";
  }
  if (world.is_ready(0)) return "the node with the fewest writes is ready";
  world.cluster.net->drop = nullptr;
  return world.becomes_ready(0) ? "" : "a node stays unready";
}

// Two nodes start together, and reach the one with the backlog only later.
inline std::string majority_restarts() {
  ReadinessCluster world(Mode::kAp);
  for (const int node : {0, 1}) world.cluster.node(node).crash(false);
  world.put(2, "missed");
  world.set_links(2, &Network::block);
  world.stall_writes_to({0, 1});
  for (const int node : {0, 1}) world.cluster.node(node).start();
  const auto only_last_is_ready = [&] {
    return !world.is_ready(0) && !world.is_ready(1) && world.is_ready(2);
  };
  if (!world.always(500 * kMillisecond, only_last_is_ready)) return "they do not wait for it";
  world.set_links(2, &Network::unblock);
  return world.always(2 * kSecond, only_last_is_ready) ? "" : "the wrong nodes are ready";
}

inline std::string source_of_backlog_fails() {
  ReadinessCluster world(Mode::kAp);
  world.cluster.node(2).crash(false);
  world.stall_writes_to({1, 2});
  world.put(0, "missed");
  world.cluster.node(2).start();
  if (!world.always(2 * kSecond, [&] { return !world.is_ready(2); })) return "it is ready early";
  world.cluster.node(0).crash(true);
  const bool is_ready = world.cluster.within(kSecond, [&] { return world.is_ready(2); });
  return is_ready ? "" : "it waits for an unreachable peer";
}

// The disk of the returning node is slow, so it trails the latest report of a peer. It stays that
// far behind for more than five seconds, although its requests for reports back off.
inline std::string node_returns_under_load() {
  Options options;
  options.sync_min = options.sync_max = 400 * kMillisecond;
  ReadinessCluster world(Mode::kAp, 3, options);
  for (const int node : {0, 1}) world.cluster.node(node).speed_up_disk();
  world.cluster.node(2).crash(false);
  world.start_load({0, 1});
  world.cluster.wait(2 * kSecond);
  world.cluster.node(2).start();
  if (!world.cluster.within(5 * kSecond, [&] { return world.is_ready(2); })) return "unready";
  const auto all_ready = [&] {
    return world.is_ready(0) && world.is_ready(1) && world.is_ready(2);
  };
  return world.always(3 * kSecond, all_ready) ? "" : "the readiness flaps";
}

// The first backlog takes two seconds, and a second one builds up meanwhile.
inline std::string backlog_grows_during_wait() {
  ReadinessCluster world(Mode::kAp);
  world.cluster.node(2).crash(false);
  world.put(0, "first");
  const VersionVector first = world.machine(0).ap_engine()->durable_vector();
  std::vector<std::pair<int, node::PeerMessage>> delayed;
  world.cluster.net->drop = [&](int from, int to, const node::PeerMessage& message) {
    if (to != 2 || !QuietCluster::carries_ap_writes(message)) return false;
    delayed.emplace_back(from, message);
    return true;
  };
  world.cluster.node(2).start();
  world.cluster.wait(2 * kSecond);
  // The answer to the latest sync request predates the second write.
  delayed.clear();
  REQUIRE(world.cluster.within(5 * kSecond, [&] { return !delayed.empty(); }));
  const auto answer = delayed;
  world.put(0, "second");
  for (const auto& [from, message] : answer) world.cluster.node(2).deliver(from, message);
  REQUIRE(world.cluster.within(
      kSecond, [&] { return world.machine(2).ap_engine()->durable_vector().covers(first); }));
  return world.always(kSecond, [&] { return !world.is_ready(2); }) ? "" : "it is ready early";
}

// A stall under load is long enough to close the links of a node.
inline std::string node_stalls_briefly() {
  ReadinessCluster world(Mode::kAp);
  world.start_load({0, 1});
  world.cluster.node(2).pause();
  world.cluster.wait(350 * kMillisecond);
  REQUIRE(!world.cluster.net->linked(0, 2));
  world.cluster.node(2).resume();
  return world.always(2 * kSecond, [&] { return world.is_ready(2); }) ? "" : "the readiness flaps";
}

// ---- The default level --------------------------------------------------------------------------

// The last node is isolated. On each side, a node is ready if and only if it serves the level.
inline std::string readiness_follows_requests(ReadinessCluster& world) {
  for (const bool is_split : {true, false}) {
    world.set_links(2, is_split ? &Network::block : &Network::unblock);
    world.cluster.wait(5 * kSecond);
    if (world.cluster.world.failed()) break;
    for (const int node : {0, 2}) {
      const bool is_ready = world.is_ready(node), is_primary = world.machine(node).can_commit();
      const bool serves = ask_at(world, node, "default", kLevelGet).outcome != Outcome::kFailed &&
                          ask_at(world, node, "default", kLevelPut).outcome != Outcome::kFailed;
      if (is_ready != serves || is_primary != serves || (!is_split && !serves)) {
        return world.cluster.node(node).name() + (serves ? " is unready" : " is ready");
      }
      if (!serves && !world.machine(node).assess().problem.contains("the default level")) {
        return "a wrong cause";
      }
    }
  }
  return world.outage();
}

inline std::string node_is_isolated_at(std::string_view levels) {
  ReadinessCluster world(Mode::kAp, 3, at_default_level(levels));
  return readiness_follows_requests(world);
}

// The nodes with even numbers support only cluster version 1 until they restart.
inline std::string upgrade_is_paced_at_quorum() {
  Options options = at_default_level("quorum");
  options.mode = Mode::kAp;
  options.upgrade = true;
  Counters counters;
  Cluster cluster(1, options, counters, {});
  const auto all_ready = [&] {
    return std::ranges::all_of(cluster.nodes, [](const auto& node) {
      return node->running() && node->machine()->ready();
    });
  };
  cluster.start_all();
  for (const int node : {0, 2}) {
    if (!cluster.within(10 * kSecond, all_ready)) return "the upgrade does not continue";
    cluster.node(node).crash(false);
    cluster.node(node).start();
  }
  cluster.wait(3 * kSecond);
  const std::optional<Reply> reply = cluster.ask(1, kLevelPut, kSecond);
  return all_ready() && reply && reply->outcome == Outcome::kOk ? "" : "no quorum afterwards";
}

// ---- Replacements -------------------------------------------------------------------------------

// `absent` members are down. The disks of two others are replaced, paced by their readiness.
inline std::string disks_are_replaced_at_quorum(int nodes, int absent) {
  ReadinessCluster world(Mode::kAp, nodes, at_default_level("quorum"));
  for (int node = nodes - absent; node < nodes; ++node) world.cluster.node(node).crash(false);
  world.cluster.wait(2 * kSecond);
  world.start_load({2});
  for (const int node : {0, 1}) {
    // The replica is filled long before it has the votes for its recovery.
    const Micros until = world.cluster.world.now() + 3 * kSecond;
    world.cluster.net->drop = [&, node, until](int, int to, const node::PeerMessage& message) {
      return to == node && world.cluster.world.now() < until && is_gossip<ap::QuorumVote>(message);
    };
    world.replace_disk(node);
    if (!world.becomes_ready(node)) return "a replaced node stays unready";
    if (!world.machine(node).ap_engine()->counts_in_quorums()) return "it is ready early";
    world.cluster.wait(20 * kMillisecond);  // its next vote tells the others
  }
  world.cluster.wait(2 * kSecond);
  return world.outage();
}

// One of five members is down, and two others lose their disks together. No request is sent.
inline std::string four_of_five_have_no_quorum() {
  ReadinessCluster world(Mode::kAp, 5, at_default_level("quorum"));
  world.cluster.node(4).crash(false);
  for (const int node : {0, 1}) world.replace_disk(node);
  world.cluster.wait(5 * kSecond);
  for (int node = 0; node < 4; ++node) {
    if (world.is_ready(node)) return "a node is ready";
    if (!world.machine(node).describe().no_quorum.contains("rebuilt")) return "no cause is given";
  }
  world.cluster.node(4).start();
  for (int node = 0; node < 5; ++node) {
    if (!world.becomes_ready(node)) return "a node stays unready";
  }
  return world.machine(2).describe().no_quorum;
}

enum class DefaultOf : std::uint8_t { kServe, kKeyspaceSet, kSwitch };

inline std::string dead_member_is_replaced(DefaultOf source, bool adds_first) {
  using enum KeyspaceRequest::Action;
  ReadinessCluster world(source == DefaultOf::kSwitch ? Mode::kCp : Mode::kAp, 3,
                         at_default_level(source == DefaultOf::kServe ? "quorum" : "default", 1));
  if (source != DefaultOf::kServe) {
    KeyspaceRequest change = source == DefaultOf::kSwitch
                                 ? QuietCluster::change(kSwitch, "", Mode::kAp)
                                 : QuietCluster::change(kConfigure, "", Mode::kCp);
    change.rule.consistency = parse_consistency("quorum").value();
    REQUIRE(world.insist(0, change));
    world.cluster.wait(3 * kSecond);
  }
  world.cluster.node(2).crash(true);
  world.cluster.wait(2 * kSecond);
  world.start_load({0, 1});
  world.stall_writes_to({3});  // a long copy
  for (const bool adds : {adds_first, !adds_first}) {
    if (adds) {
      start_spare(world, 3, true);
    } else {
      REQUIRE(world.insist(0, MemberChangeRequest{.action = MemberChangeRequest::Action::kRemove,
                                                  .member = world.cluster.node(2).id()}));
    }
    const auto both_ready = [&] { return world.is_ready(0) && world.is_ready(1); };
    if (!world.always(2 * kSecond, both_ready)) return "a member is unready";
  }
  world.cluster.net->drop = nullptr;
  if (!world.becomes_ready(3)) return "the new member stays unready";
  world.cluster.wait(kSecond);
  return world.outage();
}

// Two new members finish joining, and two of the three founders do not learn of it.
inline std::string joins_are_hidden_from_a_quorum() {
  ReadinessCluster world(Mode::kAp, 3, with_spares(2));
  const auto is_heartbeat = is_gossip<ap::Beat, ap::Still>;
  world.cluster.net->drop = [&](int from, int to, const node::PeerMessage& message) {
    return from == 0 && to >= 3 && is_heartbeat(message);
  };
  for (const int node : {3, 4}) start_spare(world, node, true);
  world.cluster.wait(5 * kSecond);
  world.cluster.net->drop = [](int from, int to, const node::PeerMessage& message) {
    return (from >= 2 && to < 2) || is_gossip<ap::Group>(message);
  };
  const auto have_joined = [&] {
    return world.machine(3).ap_engine()->ready() && world.machine(4).ap_engine()->ready();
  };
  REQUIRE(world.cluster.within(5 * kSecond, have_joined));
  world.cluster.net->drop = [](int from, int to, const node::PeerMessage&) {
    return (from < 2) != (to < 2);
  };
  world.cluster.wait(3 * kSecond);
  REQUIRE(ask_at(world, 0, "quorum", kLevelPut).outcome == Outcome::kOk);
  return quorum_read_at(world, 2) == "stale" ? "a read misses the write" : "";
}

// A member confirms a write and loses its disk. It recovers without the origin of the write, which
// then gets its third confirmation.
inline std::string lost_disk_has_confirmed() {
  std::optional<Outcome> outcome;
  ReadinessCluster world(Mode::kAp, 5);
  int holder = 0;
  world.cluster.net->drop = [&](int from, int to, const node::PeerMessage& message) {
    const bool has_write = from == 4 || from == holder;
    return has_write && to != holder && QuietCluster::carries_ap_writes(message);
  };
  world.cluster.node(4).submit(request_at("write=quorum", kLevelPut),
                               [&](const Reply& reply) { outcome = reply.outcome; });
  world.cluster.wait(50 * kMillisecond);
  world.cluster.net->block(0, 4);
  world.cluster.net->block(4, 0);
  world.replace_disk(0);
  REQUIRE(world.cluster.within(3 * kSecond, [&] {
    return world.is_ready(0) && world.machine(0).ap_engine()->counts_in_quorums();
  }));
  holder = 1;
  REQUIRE(world.cluster.within(10 * kSecond, [&] { return outcome.has_value(); }));
  for (const int node : {1, 4}) world.cluster.node(node).crash(false);
  const bool is_missed = quorum_read_at(world, 2) == "stale";
  return outcome == Outcome::kOk && is_missed ? "a read misses an acknowledged write" : "";
}

// One side of a partition renews a key, and the other expires it. After the heal, node 2 gets its
// backlog at once, but its own writes leave late. `outlasts_wait`: later than it waits for them.
inline std::string renewed_key_is_restored_late(int renewing_node, bool outlasts_wait = false) {
  QuietCluster world(Mode::kAp);
  REQUIRE(world.insist(0, redis_command({"set", "k", "v", "px", "2000"})));
  world.cluster.wait(500 * kMillisecond);
  world.set_links(2, &Network::block);
  REQUIRE(world.insist(renewing_node, redis_command({"persist", "k"})));
  world.cluster.wait(8 * kSecond);
  world.cluster.node(2).crash(false);
  world.cluster.net->drop = [](int from, int, const node::PeerMessage& message) {
    return from == 2 && QuietCluster::carries_ap_writes(message);
  };
  world.set_links(2, &Network::unblock);
  world.cluster.node(2).start();
  const auto is_ready = [&] { return world.cluster.node(2).machine()->ready(); };
  if (world.cluster.within(5 * kSecond, is_ready)) return "the node is ready too early";
  if (outlasts_wait && !world.cluster.within(30 * kSecond, is_ready)) return "the wait has no end";
  world.cluster.net->drop = nullptr;
  if (outlasts_wait) world.cluster.wait(15 * kSecond);
  if (!world.cluster.within(15 * kSecond, is_ready)) return "the node stays unready";
  if (!world.has_key(2, "k")) return "the ready node lacks the key";
  world.replace_disk(renewing_node);
  world.cluster.wait(5 * kSecond);
  return world.has_key(1, "k") ? "" : "the key has left with the disk";
}

}  // namespace capstan::sim
