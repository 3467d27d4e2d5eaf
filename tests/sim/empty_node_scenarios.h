// A member of an AP cluster loses its disk. Each scenario returns its violation, or "".
#pragma once

#include <doctest/doctest.h>

#include <cstdint>
#include <optional>
#include <string>
#include <variant>

#include "ap/engine/sessions.h"
#include "tests/sim/level_scenarios.h"
#include "tests/sim/quiet_cluster.h"

namespace capstan::sim {

// The CP keyspace k/ holds the key k/a. Node 0 has just started and reaches no member. Its disk is
// empty, or a copy from before the keyspace.
class EmptyNodeCluster : public QuietCluster {
 public:
  // The messages that reach node 0. Each stage includes the earlier ones.
  enum class Stage : std::uint8_t { kLifecycle, kGossip, kRaft };

  explicit EmptyNodeCluster(bool from_copy = false) : QuietCluster(Mode::kAp) {
    SimNode& node = cluster.node(0);
    const auto copy = node.back_up();
    REQUIRE(insist(1, change(KeyspaceRequest::Action::kCreate, "k/", Mode::kCp)));
    REQUIRE(reaches_mode(1, "k/", Mode::kCp));
    REQUIRE(insist(1, PutRequest{.key = "k/a", .value = "v"}));
    cluster.wait(5 * kSecond);
    set_links(0, &Network::block);
    node.crash(false);
    from_copy ? node.restore(copy) : node.wipe();
    node.start();
  }

  void reconnect(Stage stage) {
    if (cluster.net->blocked(0, 1)) set_links(0, &Network::unblock);
    cluster.net->drop = [stage](int, int to, const node::PeerMessage& message) {
      return to == 0 && ((stage < Stage::kGossip && std::holds_alternative<ap::Message>(message)) ||
                         (stage < Stage::kRaft && std::holds_alternative<cp::Message>(message)));
    };
  }
  void learn_founding() {
    reconnect(Stage::kLifecycle);
    REQUIRE(cluster.within(kPatience, [&] {
      return cluster.node(0).machine()->lifecycle().record().founding.has_value();
    }));
  }

  // Reads and writes k/a on node 0, which then receives gossip, and later the Raft log.
  std::string check_routing() {
    std::string violation;
    int replies = 0;
    const auto check = [&](const Reply& reply) {
      ++replies;
      if (reply.outcome != Outcome::kFailed && reply.mode == Mode::kAp) {
        violation = "the default keyspace serves a CP key";
      }
    };
    cluster.node(0).submit(RangeRequest{.range = {"k/a", ""}}, check);
    cluster.node(0).submit(PutRequest{.key = "k/a", .value = "w"}, check);
    reconnect(Stage::kGossip);
    cluster.wait(kSecond);
    reconnect(Stage::kRaft);
    REQUIRE(cluster.within(kPatience, [&] { return replies == 2; }));
    return becomes_ready(0) && has_key(0, "k/a") ? violation : "the node does not recover";
  }
};

// The node restarts with the member list that it has stored itself.
inline std::string empty_node_restarts(bool knows_founding) {
  EmptyNodeCluster world;
  if (knows_founding) world.learn_founding();
  world.cluster.wait(100 * kMillisecond);
  world.cluster.node(0).crash(false);
  world.cluster.node(0).start();
  return world.check_routing();
}

// A client asks the isolated node for a keyspace, so the node proposes a Raft group.
inline std::string empty_node_proposes_log(bool from_copy) {
  EmptyNodeCluster world(from_copy);
  world.cluster.wait(2 * kSecond);
  const KeyspaceRequest create =
      QuietCluster::change(KeyspaceRequest::Action::kCreate, "other/", Mode::kCp);
  const std::optional<Reply> reply = world.cluster.ask(0, create, 10 * kSecond);
  REQUIRE((reply && reply->outcome == Outcome::kFailed));
  world.reconnect(EmptyNodeCluster::Stage::kGossip);
  world.cluster.wait(3 * kSecond);
  return world.check_routing();
}

// Requests arrive when the node has found its cluster, but has not received its member list.
inline std::string empty_node_finds_cluster() {
  EmptyNodeCluster world;
  world.cluster.wait(2 * kSecond);
  world.learn_founding();
  world.cluster.wait(2 * kTick);
  return world.check_routing();
}

// Slow checkpoints keep a node on a new disk from applying the Raft log that it has received. The
// last entries of that log create a keyspace.
inline std::string empty_node_applies_log_slowly() {
  using enum KeyspaceRequest::Action;
  Options options;
  options.low_request_limits = false;
  options.checkpoint_bytes = 4096;
  options.checkpoint_max = 500 * kMillisecond;
  options.segment_bytes = std::size_t{4} << 20;
  options.past_segments = 16;
  QuietCluster world(Mode::kAp, 3, options);
  SimNode& node = world.cluster.node(0);
  REQUIRE(world.insist(1, QuietCluster::change(kCreate, "early/", Mode::kCp)));
  REQUIRE(world.reaches_mode(1, "early/", Mode::kCp));
  const std::string value(100'000, 'v');
  for (std::size_t i = 0; i < 3 * kApplyBytesMax / value.size(); ++i) {
    REQUIRE(world.insist(1, PutRequest{"early/" + std::to_string(i), value}));
  }
  REQUIRE(world.insist(1, QuietCluster::change(kCreate, "k/", Mode::kCp)));
  REQUIRE(world.reaches_mode(1, "k/", Mode::kCp));
  REQUIRE(world.insist(1, PutRequest{.key = "k/a", .value = "v"}));
  world.replace_disk(0);
  REQUIRE(world.cluster.within(QuietCluster::kPatience, [&] {
    return world.log(0) != nullptr && node.machine()->knows_keyspaces();
  }));
  return world.has_key(0, "k/a") ? "" : "the default keyspace serves a CP key";
}

// A session read arrives before the node has a Raft log. The token's CP write never reaches it.
inline std::string session_read_precedes_log() {
  EmptyNodeCluster world;
  world.cluster.wait(2 * kSecond);
  ap::Token token;
  token.known = world.log(1)->keyspaces().last_epoch();
  token.cp_revision = {world.log(1)->revision().value + 1};
  Request read = request_at("session", RangeRequest{.range = {"k/a", ""}});
  read.after = ap::token_text(token);
  read.timeout = 5 * kSecond;
  world.reconnect(EmptyNodeCluster::Stage::kRaft);
  return reply_to(world, 0, read).reason == Reason::kStale ? "" : "the read ignores its token";
}

// A request with a short timeout waits for the keyspace list, which never arrives.
inline std::string wait_meets_timeout() {
  EmptyNodeCluster world;
  world.reconnect(EmptyNodeCluster::Stage::kGossip);
  world.cluster.wait(3 * kSecond);
  Request read = request_at("session", RangeRequest{.range = {"k/a", ""}});
  read.timeout = 100 * kMillisecond;
  const Micros deadline = world.cluster.world.now() + read.timeout + 3 * kTick;
  REQUIRE(reply_to(world, 0, read).outcome == Outcome::kFailed);
  return world.cluster.world.now() <= deadline ? "" : "the request outlasts its timeout";
}

// The node lacks the key at each stage of its recovery, and the key is older than the bound.
inline std::string bounded_read_precedes_recovery(bool from_copy) {
  EmptyNodeCluster world(from_copy);
  const Request read = request_at("bounded:3s", RangeRequest{.range = {"k/a", ""}});
  for (const auto next : {EmptyNodeCluster::Stage::kLifecycle, EmptyNodeCluster::Stage::kGossip,
                          EmptyNodeCluster::Stage::kRaft}) {
    if (reply_to(world, 0, read).outcome != Outcome::kFailed) return "the read exceeds its bound";
    world.reconnect(next);
    world.cluster.wait(kSecond);
  }
  return reply_to(world, 0, read).outcome == Outcome::kOk ? "" : "the node does not recover";
}

// One of three voters is down, and another loses its disk before or during the first one's removal.
// The Raft group can recover only if the removal is refused.
inline std::string removal_meets_empty_voter(bool during_removal) {
  std::optional<Outcome> outcome;
  QuietCluster world(Mode::kAp);
  REQUIRE(world.insist(0, QuietCluster::change(KeyspaceRequest::Action::kCreate, "k/", Mode::kCp)));
  REQUIRE(world.reaches_mode(0, "k/", Mode::kCp));
  REQUIRE(world.insist(0, PutRequest{.key = "k/a", .value = "v"}));
  world.cluster.node(2).crash(false);
  if (!during_removal) world.replace_disk(1);
  world.cluster.wait(3 * kSecond);
  world.cluster.node(0).submit(MemberChangeRequest{.action = MemberChangeRequest::Action::kRemove,
                                                   .member = world.cluster.node(2).id()},
                               [&](const Reply& reply) { outcome = reply.outcome; });
  world.cluster.wait(100 * kMillisecond);
  if (during_removal) world.replace_disk(1);
  world.cluster.wait(5 * kSecond);
  if (outcome != Outcome::kFailed) return "the removal leaves the Raft group without a quorum";
  world.cluster.node(2).start();
  return world.has_key(1, "k/a") ? "" : "the keyspace does not recover";
}

// Both peers receive a heartbeat from another disk of node 0, which keeps running.
inline std::string other_disk_is_heard() {
  QuietCluster world(Mode::kAp);
  std::optional<ap::Message> heartbeat;
  world.cluster.net->drop = [&](int from, int, const node::PeerMessage& message) {
    const auto* gossip = std::get_if<ap::Message>(&message);
    if (from == 0 && gossip != nullptr && std::holds_alternative<ap::Beat>(gossip->body)) {
      heartbeat = *gossip;
    }
    return from == 0;
  };
  world.replace_disk(0);
  REQUIRE(world.cluster.within(5 * kSecond, [&] { return heartbeat.has_value(); }));
  world.cluster.net->drop = nullptr;
  world.replace_disk(0);
  world.cluster.wait(3 * kSecond);
  for (const int peer : {1, 2}) {
    world.cluster.node(peer).deliver(0, heartbeat.value_or(ap::Message()));
  }
  world.cluster.wait(kTick);
  REQUIRE(world.insist(0, PutRequest{.key = "a", .value = "v"}));
  world.cluster.wait(QuietCluster::kPatience);
  return world.has_key(1, "a") && world.has_key(2, "a") ? "" : "the write never replicates";
}

}  // namespace capstan::sim
