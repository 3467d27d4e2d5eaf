// Keyspace scenarios that random schedules rarely reach. Each returns its violation, or "".
#pragma once

#include <doctest/doctest.h>

#include <optional>
#include <set>
#include <string>
#include <variant>

#include "ap/engine/clock_guard.h"
#include "cp/engine/engine.h"
#include "node/machine/machine.h"
#include "tests/sim/cluster.h"

namespace capstan::sim {

// A cluster of ready nodes. The only faults are those of the scenario.
class QuietCluster {
 public:
  static constexpr Micros kPatience = 30 * kSecond;

  explicit QuietCluster(Mode mode, int nodes = 3)
      : cluster(1, options_for(mode, nodes), counters_, {}) {
    cluster.start_all();
    for (int node = 0; node < nodes; ++node) REQUIRE(becomes_ready(node));
    cluster.wait(kSecond);
  }

  bool becomes_ready(int node) {
    const SimNode& process = cluster.node(node);
    return cluster.within(kPatience,
                          [&] { return process.running() && process.machine()->ready(); });
  }
  // Repeats the request until it is acknowledged.
  std::optional<Reply> insist(int node, const RequestBody& body) {
    for (const Micros until = cluster.world.now() + kPatience; cluster.world.now() < until;) {
      std::optional<Reply> reply = cluster.ask(node, body, 5 * kSecond);
      if (reply && (reply->outcome == Outcome::kOk || reply->outcome == Outcome::kOkLocal)) {
        return reply;
      }
      cluster.wait(100 * kMillisecond);
      if (cluster.world.failed()) break;
    }
    return std::nullopt;
  }
  bool has_key(int node, const std::string& key) {
    const std::optional<Reply> reply = insist(node, RangeRequest{.range = {key, ""}});
    return reply && !std::get<RangeResult>(reply->body).kvs.empty();
  }
  bool reaches_mode(int node, const std::string& prefix, Mode mode, Micros patience = kPatience) {
    return cluster.within(patience, [&] {
      const KeyspaceRule* rule = cluster.node(node).machine()->rules().find(prefix);
      return rule != nullptr && rule->mode == mode && !rule->is_changing() && !rule->within;
    });
  }
  const cp::Engine* log(int node) {
    const auto* group = cluster.node(node).machine()->groups().find(node::kLogStore);
    return group != nullptr ? group->cp() : nullptr;
  }
  // The Raft leader, or -1.
  int leader() {
    for (int node = 0; node < cluster.size(); ++node) {
      if (log(node) != nullptr && log(node)->raft().established()) return node;
    }
    return -1;
  }
  void replace_disk(int node) {
    cluster.node(node).crash(false);
    cluster.node(node).wipe();
    cluster.node(node).start();
  }
  static KeyspaceRequest change(KeyspaceRequest::Action action, std::string prefix, Mode mode) {
    return {.action = action,
            .rule = {.prefix = std::move(prefix),
                     .mode = mode,
                     .merge = mode == Mode::kAp ? MergeRule::kLww : MergeRule::kNone}};
  }

 private:
  static Options options_for(Mode mode, int nodes) {
    Options options;
    options.mode = mode;
    options.nodes = nodes;
    options.keyspaces = true;
    options.checkpoint_interval = kSecond;
    return options;
  }

  Counters counters_;

 public:
  Cluster cluster;
};

// The Raft leader is removed `delay` after a part of an AP keyspace became a keyspace of its own.
inline std::string leader_leaves_during_switch(Mode mode, Mode part_mode, Micros delay) {
  using enum KeyspaceRequest::Action;
  QuietCluster world(mode);
  REQUIRE(world.insist(0, QuietCluster::change(kCreate, "k/", Mode::kAp)));
  REQUIRE(world.reaches_mode(0, "k/", Mode::kAp));
  REQUIRE(world.insist(0, PutRequest{.key = "k/part/a", .value = "v"}));
  world.cluster.wait(kSecond);
  const int leader = world.leader(), other = (leader + 1) % 3;
  REQUIRE(leader >= 0);
  REQUIRE(world.insist(other, QuietCluster::change(kCreate, "k/part/", part_mode)));
  world.cluster.wait(delay);
  world.cluster.node(other).submit(
      MemberChangeRequest{.action = MemberChangeRequest::Action::kRemove,
                          .member = world.cluster.node(leader).id()},
      [](const Reply&) {});
  const auto has_left = [&] { return !world.cluster.node(leader).running(); };
  if (!world.cluster.within(QuietCluster::kPatience, has_left)) return "the leader does not leave";
  return world.has_key(other, "k/part/a") ? "" : "the key is lost";
}

// An AP cluster creates its Raft group, and one of five members is slow to join. An operator who
// watches only readiness replaces two voters, while Raft messages to the first are late.
inline std::string voters_are_replaced_during_log_creation() {
  const KeyspaceRequest create =
      QuietCluster::change(KeyspaceRequest::Action::kCreate, "k/", Mode::kCp);
  QuietCluster world(Mode::kAp, 5);
  std::set<int> unreachable = {4};
  world.cluster.net->drop = [&](int, int to, const node::PeerMessage& message) {
    return unreachable.contains(to) && std::holds_alternative<cp::Message>(message);
  };
  world.cluster.node(0).submit(create, [](const Reply&) {});
  world.cluster.wait(3 * kSecond);
  REQUIRE(world.leader() == 0);
  REQUIRE(world.log(0)->raft().config().voters.size() == 4);
  unreachable.insert(1);
  world.cluster.world.after(3 * kSecond, [&] { unreachable.erase(1); });
  for (const int node : {1, 2}) {
    world.replace_disk(node);
    if (!world.becomes_ready(node)) return "a replaced node stays unready";
  }
  unreachable.clear();
  return world.insist(0, create) ? "" : "the keyspace cannot be created";
}

// Keys move from the default AP group into a CP keyspace. A replica has salvaged one of them, and
// cannot restore it before it reaches every member.
inline std::string keys_leave_during_salvage() {
  using enum KeyspaceRequest::Action;
  QuietCluster world(Mode::kAp);
  REQUIRE(world.insist(0, QuietCluster::change(kCreate, "first/", Mode::kCp)));
  REQUIRE(world.reaches_mode(0, "first/", Mode::kCp));
  world.cluster.wait(2 * kSecond);
  const int leader = world.leader(), victim = (leader + 1) % 3, third = (leader + 2) % 3;
  REQUIRE(leader >= 0);
  const auto set_link = [&](int peer, void (Network::*change)(int, int)) {
    (*world.cluster.net.*change)(victim, peer);
    (*world.cluster.net.*change)(peer, victim);
  };
  for (const int peer : {leader, third}) set_link(peer, &Network::block);
  REQUIRE(world.insist(victim, PutRequest{.key = "k/a", .value = "v"}));
  world.cluster.wait(2 * kSecond);
  world.cluster.node(victim).crash(false);
  REQUIRE(world.cluster.node(victim).damage_base(0));
  set_link(leader, &Network::unblock);
  world.cluster.node(victim).start();
  world.cluster.wait(3 * kSecond);
  REQUIRE(world.insist(leader, QuietCluster::change(kCreate, "k/", Mode::kCp)));
  world.cluster.wait(3 * kSecond);
  set_link(third, &Network::unblock);
  // The first attempt is abandoned if the replica does not report in time.
  if (!world.reaches_mode(leader, "k/", Mode::kCp, 3 * kSecond)) {
    const bool exists = world.cluster.node(leader).machine()->rules().find("k/") != nullptr;
    world.insist(leader, QuietCluster::change(exists ? kSwitch : kCreate, "k/", Mode::kCp));
    if (!world.reaches_mode(leader, "k/", Mode::kCp)) return "the switch does not end";
  }
  world.cluster.wait(3 * kSecond);
  return world.has_key(leader, "k/a") ? "" : "the salvaged key is lost";
}

// A member stops gracefully with an AP write that no peer has, and its disk is then replaced. A
// switch to CP mode excludes it. The member begins to stop either before the switch, or while the
// last step of the switch is delayed. Only in the second case do its peers still receive the write.
// The member's forwarded commands are lost for `report_delay` after the switch has ended.
inline std::string excluded_member_stops(bool during_last_step, Micros report_delay = 0) {
  using enum KeyspaceRequest::Action;
  QuietCluster world(Mode::kCp);
  REQUIRE(world.insist(0, QuietCluster::change(kCreate, "k/", Mode::kAp)));
  REQUIRE(world.reaches_mode(0, "k/", Mode::kAp));
  world.cluster.wait(2 * kSecond);
  const int leader = world.leader(), victim = (leader + 1) % 3;
  REQUIRE(leader >= 0);
  SimNode& node = world.cluster.node(victim);
  std::optional<Micros> last_step_at, ended_at;
  world.cluster.net->drop = [&](int from, int, const node::PeerMessage& message) {
    if (const auto* gossip = std::get_if<ap::Message>(&message)) {
      return !last_step_at && from == victim && ap::carries_writes(gossip->body);
    }
    const auto* raft = std::get_if<cp::Message>(&message);
    if (raft != nullptr && from == victim && std::holds_alternative<cp::Forward>(raft->body) &&
        world.cluster.node(leader).machine()->rules().of("k/").mode == Mode::kCp) {
      if (!ended_at) ended_at = world.cluster.world.now();
      return world.cluster.world.now() < *ended_at + report_delay;
    }
    const auto* append = raft != nullptr ? std::get_if<cp::Append>(&raft->body) : nullptr;
    if (append == nullptr || append->entries.empty() || !during_last_step) return false;
    const KeyspaceRule& rule = *world.cluster.node(leader).machine()->rules().find("k/");
    if (!last_step_at && rule.fenced && rule.copies.size() >= 2) {
      last_step_at = world.cluster.world.now();
    }
    return last_step_at && world.cluster.world.now() < *last_step_at + 500 * kMillisecond;
  };
  REQUIRE(world.insist(victim, PutRequest{.key = "k/a", .value = "v"}));

  KeyspaceRequest to_cp = QuietCluster::change(kSwitch, "k/", Mode::kCp);
  to_cp.rule.without = {node.id()};
  world.cluster.node(leader).submit(to_cp, [](const Reply&) {});
  REQUIRE(world.cluster.within(kSecond, [&] { return !during_last_step || last_step_at; }));
  node.stop_cleanly([] {});
  if (!world.cluster.within(QuietCluster::kPatience, [&] { return !node.running(); })) {
    return "the member does not stop";
  }
  world.cluster.net->drop = nullptr;
  node.wipe();
  node.start();
  world.cluster.wait(5 * kSecond);
  world.cluster.ask(leader, QuietCluster::change(kMergeOrphans, "k/", Mode::kCp), 5 * kSecond);
  world.cluster.wait(kSecond);
  return world.has_key(leader, "k/a") ? "" : "the write is lost";
}

// The links of an AP member deliver nothing for 2 s after it has begun a graceful stop.
inline std::string links_stall_during_stop() {
  QuietCluster world(Mode::kAp);
  SimNode& node = world.cluster.node(0);
  world.cluster.net->drop = [](int from, int to, const node::PeerMessage&) {
    return from == 0 || to == 0;
  };
  REQUIRE(world.insist(0, PutRequest{.key = "a", .value = "v"}));
  node.stop_cleanly([] {});
  world.cluster.wait(2 * kSecond);
  world.cluster.net->drop = nullptr;
  if (!world.cluster.within(QuietCluster::kPatience, [&] { return !node.running(); })) {
    return "the member does not stop";
  }
  world.cluster.wait(kSecond);
  return world.has_key(1, "a") ? "" : "the write is only on the stopped member";
}

}  // namespace capstan::sim
