// Membership changes of an AP cluster meet lost disks. Each scenario returns its violation, or "".
#pragma once

#include <doctest/doctest.h>

#include <algorithm>
#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <variant>

#include "tests/sim/quiet_cluster.h"

namespace capstan::sim {

inline Options with_spares(int spares) {
  Options options;
  options.spares = spares;
  return options;
}

inline void start_spare(QuietCluster& world, int number, bool is_added) {
  SimNode& node = world.cluster.node(number);
  world.cluster.net->renewed(number);
  node.renew();
  const MemberChangeRequest addition{.action = MemberChangeRequest::Action::kAdd,
                                     .member = node.id(),
                                     .peer = node.name() + ":2380"};
  if (is_added) REQUIRE(world.insist(0, addition));
  node.start();
}

// The Raft group of the keyspaces elects a leader, but the last member receives nothing of it.
inline void form_log_without(QuietCluster& world, int last) {
  world.cluster.net->drop = [last](int, int to, const node::PeerMessage& message) {
    return to == last && std::holds_alternative<cp::Message>(message);
  };
  world.cluster.ask(0, QuietCluster::change(KeyspaceRequest::Action::kCreate, "a/", Mode::kCp),
                    10 * kSecond);
  REQUIRE(world.log(0)->raft().leader());
  REQUIRE(world.log(last)->raft().standing() == cp::Standing::kFresh);
}

// One member was added to the founders. Every member holds the key "shared".
class GrownCluster : public QuietCluster {
 public:
  enum class Loss : std::uint8_t { kEmptyDisks, kOldCopies };

  explicit GrownCluster(int founders, const Options& options = with_spares(1))
      : QuietCluster(Mode::kAp, founders, options), added_(founders) {
    for (int node = 0; node < founders; ++node) copies_[node] = cluster.node(node).back_up();
    start_spare(*this, added_, true);
    REQUIRE(becomes_ready(added_));
    REQUIRE(insist(0, PutRequest{.key = "shared", .value = "v"}));
    cluster.wait(5 * kSecond);
  }

  // The founders then serve without the added member, which is isolated.
  void lose_founders(Loss loss) {
    set_links(added_, &Network::block);
    for (int node = 0; node < added_; ++node) cluster.node(node).crash(false);
    for (int node = 0; node < added_; ++node) {
      SimNode& founder = cluster.node(node);
      loss == Loss::kOldCopies ? founder.restore(copies_[node]) : founder.wipe();
      founder.start();
    }
    for (int node = 0; node < added_; ++node) REQUIRE(becomes_ready(node));
  }

  // Drops the sync requests of the added member, or those to it, for five seconds.
  void delay_syncs(bool of_added) {
    const Micros until = cluster.world.now() + 5 * kSecond;
    cluster.net->drop = [=, this](int from, int to, const node::PeerMessage& message) {
      const auto* gossip = std::get_if<ap::Message>(&message);
      return (of_added ? from : to) == added_ && cluster.world.now() < until && gossip != nullptr &&
             std::holds_alternative<ap::SyncRequest>(gossip->body);
    };
  }

  // Both sides write, and the partition heals.
  std::string check_merge() {
    REQUIRE(insist(0, PutRequest{.key = "of founders", .value = "v"}));
    REQUIRE(insist(added_, PutRequest{.key = "of added", .value = "v"}));
    set_links(added_, &Network::unblock);
    cluster.wait(10 * kSecond);
    for (int node = 0; node <= added_; ++node) {
      for (const char* key : {"shared", "of founders", "of added"}) {
        if (!has_key(node, key)) return cluster.node(node).name() + " lacks the key " + key;
      }
      if (has_key(node, "deleted")) return "a deleted key exists";
      if (!becomes_ready(node)) return cluster.node(node).name() + " stays unready";
    }
    return "";
  }

 private:
  int added_;
  std::map<int, std::shared_ptr<const Backup>> copies_;
};

inline std::string founders_forget_member(int founders, GrownCluster::Loss loss) {
  GrownCluster world(founders);
  world.lose_founders(loss);
  return world.check_merge();
}

// The founders garbage-collect a tombstone that is later than all the lost data. After a
// rolling rebuild, they know its time but not its key.
inline std::string founders_collect_without_member(int founders, GrownCluster::Loss loss,
                                                   bool founders_pull_first = true) {
  Options options = with_spares(1);
  options.sync_deleted_keys = 0;
  GrownCluster world(founders, options);
  world.lose_founders(loss);
  REQUIRE(world.insist(0, PutRequest{.key = "deleted", .value = "v"}));
  REQUIRE(world.insist(0, DeleteRangeRequest{.range = {"deleted", ""}}));
  world.cluster.wait(5 * kSecond);
  for (int node = 0; founders > 1 && node < founders; ++node) {
    world.replace_disk(node);
    REQUIRE(world.becomes_ready(node));
  }
  world.delay_syncs(founders_pull_first);
  return world.check_merge();
}

// The added member holds a write of its earlier incarnation that it does not know to be stable. The
// founders then garbage-collect the tombstone of another key. Their own syncs start late.
inline std::string unrelated_delete_precedes_merge(int founders, GrownCluster::Loss loss) {
  GrownCluster world(founders);
  world.lose_founders(loss);
  REQUIRE(world.insist(founders, PutRequest{.key = "unstable", .value = "v"}));
  world.cluster.node(founders).crash(false);
  REQUIRE(world.insist(0, PutRequest{.key = "deleted", .value = "v"}));
  REQUIRE(world.insist(0, DeleteRangeRequest{.range = {"deleted", ""}}));
  world.cluster.wait(5 * kSecond);
  world.cluster.node(founders).start();
  world.delay_syncs(false);
  const std::string violation = world.check_merge();
  return world.has_key(0, "unstable") ? violation : "a key that nobody deleted is gone";
}

// An isolated member adds a node and stops. Its partition heals two seconds later.
inline std::string member_stops_beside_joiner() {
  QuietCluster world(Mode::kAp, 3, with_spares(1));
  const auto is_isolated = [](int node) { return node == 0 || node == 3; };
  world.cluster.net->drop = [=](int from, int to, const node::PeerMessage&) {
    return is_isolated(from) != is_isolated(to);
  };
  world.cluster.wait(3 * kSecond);
  REQUIRE(world.insist(0, PutRequest{.key = "k", .value = "v"}));
  start_spare(world, 3, true);
  world.cluster.wait(kSecond);
  world.cluster.node(0).stop_cleanly([] {});
  world.cluster.wait(2 * kSecond);
  world.cluster.net->drop = nullptr;
  world.cluster.wait(10 * kSecond);
  if (world.cluster.node(0).running()) return "the member does not stop";
  return world.has_key(1, "k") ? "" : "only a node that is no member has the write";
}

// The last write of a leaving member reaches only a member whose stop has begun. That one hands
// over only what it had then, and its disk may be replaced.
inline std::string member_leaves_beside_stopping_one() {
  QuietCluster world(Mode::kAp);
  world.cluster.net->drop = [](int from, int to, const node::PeerMessage& message) {
    return (from == 0 || to == 1) && QuietCluster::carries_ap_writes(message);
  };
  REQUIRE(world.insist(0, PutRequest{.key = "delays the stop", .value = "v"}));
  world.cluster.node(0).stop_cleanly([] {});
  world.cluster.wait(100 * kMillisecond);
  REQUIRE(world.insist(2, PutRequest{.key = "k", .value = "v"}));
  const MemberChangeRequest removal{.action = MemberChangeRequest::Action::kRemove,
                                    .member = world.cluster.node(2).id()};
  const std::optional<Reply> reply = world.cluster.ask(1, removal, 2 * kSecond);
  if (reply && reply->outcome == Outcome::kOk) return "only a stopping member has the write";
  world.cluster.net->drop = nullptr;
  const auto has_left = [&] { return world.cluster.node(1).machine()->members().size() == 2; };
  if (!world.cluster.within(QuietCluster::kPatience, has_left)) return "the member does not leave";
  return world.has_key(1, "k") ? "" : "the write is lost";
}

// The Raft group has a member whose gossip record was lost, for example in a crash.
inline std::string only_raft_knows_member() {
  QuietCluster world(Mode::kAp, 3, with_spares(1));
  REQUIRE(world.insist(0, QuietCluster::change(KeyspaceRequest::Action::kCreate, "k/", Mode::kCp)));
  start_spare(world, 3, false);
  const MemberChangeRequest addition{.action = MemberChangeRequest::Action::kAdd,
                                     .member = world.cluster.node(3).id(),
                                     .peer = "n4:2380"};
  world.cluster.node(0).post([&](const node::Machine& machine) {
    machine.groups().log()->submit(node::internal_request(addition), [](const Reply&) {});
  });
  return world.becomes_ready(3) ? "" : "a Raft member is missing from the member list";
}

// The last of four voters is down and is removed while Raft cannot commit. Another one then loses
// its disk. The operator destroys the first if its removal was acknowledged, and else restarts it.
inline std::string removal_precedes_commit(bool has_keyspace) {
  using enum KeyspaceRequest::Action;
  QuietCluster world(Mode::kAp, 4);
  if (has_keyspace) {
    REQUIRE(world.insist(0, QuietCluster::change(kCreate, "a/", Mode::kCp)));
    REQUIRE(world.reaches_mode(0, "a/", Mode::kCp));
  } else {
    form_log_without(world, 3);
  }
  SimNode& removed = world.cluster.node(3);
  removed.crash(false);
  world.cluster.wait(3 * kSecond);
  world.cluster.net->drop = [](int, int, const node::PeerMessage& message) {
    return std::holds_alternative<cp::Message>(message);
  };
  const MemberChangeRequest removal{.action = MemberChangeRequest::Action::kRemove,
                                    .member = removed.id()};
  const Outcome outcome = world.cluster.ask(0, removal, 10 * kSecond).value_or(Reply()).outcome;
  REQUIRE(outcome != Outcome::kFailed);
  world.replace_disk(1);
  world.cluster.net->drop = nullptr;
  if (outcome != Outcome::kOk) removed.start();
  if (!world.insist(1, QuietCluster::change(kCreate, "k/", Mode::kCp))) return "Raft has no quorum";
  const auto is_over = [&] { return world.cluster.node(0).machine()->members().size() == 3; };
  return world.cluster.within(QuietCluster::kPatience, is_over) ? "" : "the removal never ends";
}

// A founder of the Raft group crashes during the bootstrap. After its restart, it first hears a
// member that joined later and does not know its disk.
inline std::string founder_first_hears_joiner() {
  QuietCluster world(Mode::kAp, 3, with_spares(1));
  const auto votes = [&](int node) {
    return world.cluster.within(QuietCluster::kPatience, [&] {
      const cp::Engine* log = world.log(node);
      return log != nullptr && log->raft().standing() == cp::Standing::kNormal;
    });
  };
  form_log_without(world, 2);
  world.cluster.node(2).crash(false);
  start_spare(world, 3, true);
  REQUIRE(votes(3));
  world.cluster.net->drop = [](int from, int to, const node::PeerMessage& message) {
    return std::max(from, to) == 2 && std::holds_alternative<cp::Message>(message);
  };
  world.cluster.wait(kSecond);
  world.cluster.node(2).start();
  world.cluster.wait(kSecond);
  world.replace_disk(3);
  world.cluster.net->drop = nullptr;
  return votes(2) && votes(3) ? "" : "one lost disk of four stops the Raft group";
}

// A node that nobody has added starts while another one cannot finish joining.
inline std::string unadded_node_meets_joiner() {
  QuietCluster world(Mode::kAp, 3, with_spares(2));
  world.cluster.node(2).crash(false);
  start_spare(world, 3, true);
  start_spare(world, 4, false);
  world.cluster.wait(5 * kSecond);
  return world.cluster.node(0).machine()->members().size() == 4 ? "" : "the node adds itself";
}

// Two members are corrupted, and the third is permanently lost.
inline std::string corrupted_members_lose_peer() {
  QuietCluster world(Mode::kAp);
  for (const int node : {0, 1, 2}) world.cluster.node(node).crash(false);
  for (const int node : {0, 1}) {
    REQUIRE(world.cluster.node(node).damage_base(1));
    world.cluster.node(node).start();
  }
  world.cluster.wait(3 * kSecond);
  MemberChangeRequest removal{.action = MemberChangeRequest::Action::kRemove,
                              .member = world.cluster.node(2).id()};
  if (world.insist(0, removal)) return "the last intact member is removed without --force";
  removal.force = true;
  if (!world.insist(0, removal)) return "the lost member cannot be removed";
  return world.becomes_ready(0) && world.becomes_ready(1) ? "" : "the rebuild never ends";
}

}  // namespace capstan::sim
