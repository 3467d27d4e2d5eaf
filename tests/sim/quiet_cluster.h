// The fixture of the directed simulator scenarios.
#pragma once

#include <doctest/doctest.h>

#include <optional>
#include <string>
#include <utility>
#include <variant>

#include "ap/engine/clock_guard.h"
#include "cp/engine/engine.h"
#include "node/machine/machine.h"
#include "tests/sim/cluster.h"
#include "tests/support/key_layout.h"

namespace capstan::sim {

// A cluster of ready nodes. The only faults are those of the scenario.
class QuietCluster {
 public:
  static constexpr Micros kPatience = 30 * kSecond;

  explicit QuietCluster(Mode mode, int nodes = 3, Options options = {})
      : cluster(1, options_for(mode, nodes, options), counters_, {}) {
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
    const auto* group = cluster.node(node).machine()->groups().find(kRaftGroup);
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
  // Blocks or unblocks all links of the node.
  void set_links(int node, void (Network::*change_link)(int, int)) {
    for (int peer = 0; peer < cluster.size(); ++peer) {
      if (peer == node) continue;
      (*cluster.net.*change_link)(node, peer);
      (*cluster.net.*change_link)(peer, node);
    }
  }
  static bool carries_ap_writes(const node::PeerMessage& message) {
    const auto* gossip = std::get_if<ap::Message>(&message);
    return gossip != nullptr && ap::carries_writes(gossip->body);
  }
  static KeyspaceRequest change(KeyspaceRequest::Action action, std::string prefix, Mode mode) {
    return {.action = action,
            .rule = {.prefix = std::move(prefix),
                     .mode = mode,
                     .merge = mode == Mode::kAp ? MergeRule::kLww : MergeRule::kNone}};
  }

 private:
  static Options options_for(Mode mode, int nodes, Options options) {
    options.mode = mode;
    options.nodes = nodes;
    options.keyspaces = true;
    options.key_layout = capstan::test::KeyLayout::is_selected();
    options.checkpoint_interval = kSecond;
    return options;
  }

  Counters counters_;

 public:
  Cluster cluster;
};

}  // namespace capstan::sim
