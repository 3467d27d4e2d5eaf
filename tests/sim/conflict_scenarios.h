// The conflict log outlives members, disks and mode switches. Each scenario returns its violation,
// or "".
#pragma once

#include <doctest/doctest.h>

#include <cstddef>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <variant>

#include "node/machine/backup_format.h"
#include "tests/sim/quiet_cluster.h"

namespace capstan::sim {

// Node 2 has lost writes in the AP keyspace "k/". It has merged the winners before any other node
// saw the losers, and no entry is copied while `holds_entries` is set.
struct LoneWitness : QuietCluster {
  static constexpr std::size_t kLosers = 20;

  explicit LoneWitness(Mode mode) : QuietCluster(mode) {
    REQUIRE(insist(0, change(KeyspaceRequest::Action::kCreate, "k/", Mode::kAp)));
    REQUIRE(reaches_mode(0, "k/", Mode::kAp));
    cluster.wait(2 * kSecond);
    cluster.net->drop = [this](int from, int, const node::PeerMessage& message) {
      const auto* gossip = std::get_if<ap::Message>(&message);
      if (gossip == nullptr) return false;
      return std::holds_alternative<ap::ConflictPage>(gossip->body)
                 ? holds_entries
                 : holds_losers && from == 2 && carries_ap_writes(message);
    };
    for (const int node : {2, 0}) {
      for (std::size_t i = 0; i < kLosers; ++i) {
        REQUIRE(insist(node, PutRequest{.key = "k/" + std::to_string(i), .value = "v"}));
      }
      cluster.wait(kSecond);
    }
    holds_losers = false;
    cluster.wait(5 * kSecond);
    REQUIRE(listed(2).size() == kLosers);
    REQUIRE(listed(0).empty());
  }

  void release_entries_after(Micros delay) {
    cluster.world.after(delay, [this] { holds_entries = false; });
  }
  // The member, key and value of each entry on one node.
  std::multiset<std::string> listed(int node) {
    const KeyspaceRule rule = cluster.node(node).machine()->rules().of("k/");
    std::multiset<std::string> all;
    for (const bool archive : {false, true}) {
      if (!archive && rule.mode == Mode::kCp) continue;
      Request request = request_of(ConflictsRequest{.archive = archive}, kRootUser);
      if (!archive) request.epoch = rule.epoch;
      std::optional<Reply> reply;
      cluster.node(node).post([&](node::Machine& machine) {
        machine.submit(std::move(request), [&](Reply&& answer) { reply = std::move(answer); });
      });
      REQUIRE(cluster.within(kPatience, [&] { return reply.has_value(); }));
      for (const Conflict& one : std::get<ConflictsResult>(reply->body).conflicts) {
        all.insert(one.loser_id.substr(0, 3) + one.key + "=" + one.loser_value);
      }
    }
    return all;
  }

  bool holds_losers = true, holds_entries = true;
};

// The copies meet a crash before their first checkpoint, and then every disk is replaced.
inline std::string conflicts_outlive_disks(Mode mode) {
  LoneWitness world(mode);
  const auto expected = world.listed(2);
  // An idle store would take a checkpoint directly after the copy.
  for (int i = 0; i < 300 && world.listed(0).empty(); ++i) {
    REQUIRE(world.insist(0, PutRequest{.key = "k/busy", .value = "v"}));
    world.cluster.wait(10 * kMillisecond);
    world.holds_entries = i < 20;
  }
  world.holds_entries = true;
  world.cluster.wait(50 * kMillisecond);
  world.cluster.node(0).crash(true);
  world.cluster.node(0).start();
  REQUIRE(world.becomes_ready(0));
  if (world.listed(0) != expected) return "a restarted node lacks the entries";
  world.holds_entries = false;
  for (const int node : {2, 1, 0}) {
    world.replace_disk(node);
    REQUIRE(world.becomes_ready(node));
    world.cluster.wait(2 * kSecond);
  }
  return world.listed(0) == expected ? "" : "the new disks lack the entries";
}

inline std::string conflicts_outlive_removal(Mode mode) {
  LoneWitness world(mode);
  const auto expected = world.listed(2);
  world.release_entries_after(4 * kSecond);
  world.cluster.node(0).submit(MemberChangeRequest{.action = MemberChangeRequest::Action::kRemove,
                                                   .member = world.cluster.node(2).id()},
                               [](const Reply&) {});
  REQUIRE(world.cluster.within(QuietCluster::kPatience,
                               [&] { return !world.cluster.node(2).running(); }));
  world.cluster.wait(5 * kSecond);
  return world.listed(0) == expected && world.listed(1) == expected ? "" : "the entries are gone";
}

// The only node with the entries crashes `delay` after the cutover.
inline std::string conflicts_outlive_switch(Mode mode, Micros delay) {
  LoneWitness world(mode);
  const auto expected = world.listed(2);
  for (const Mode next : {Mode::kCp, Mode::kAp}) {
    REQUIRE(world.insist(0, QuietCluster::change(KeyspaceRequest::Action::kSwitch, "k/", next)));
    REQUIRE(world.reaches_mode(2, "k/", next));
    world.cluster.wait(delay);
    world.cluster.node(2).crash(true);
    world.cluster.node(2).start();
    REQUIRE(world.becomes_ready(2));
    world.cluster.wait(3 * kSecond);
    if (world.listed(0) != expected) return "the entries differ";
  }
  return "";
}

inline std::string backup_has_conflicts(Mode mode) {
  LoneWitness world(mode);
  world.release_entries_after(kSecond);
  bool ready = false;
  std::unique_ptr<BackupStream> stream;
  world.cluster.node(0).post(
      [&](node::Machine& machine) { stream = machine.backup(kRootUser, [&] { ready = true; }); });
  REQUIRE(world.cluster.within(QuietCluster::kPatience, [&] { return ready; }));
  std::size_t entries = 0;
  node::BackupDecoder decoder([&](GroupId, const Change& row) {
    entries += row.space == Space::kConflict ? 1 : 0;
    return Status();
  });
  while (!decoder.complete()) REQUIRE(decoder.feed(stream->next().value().value().bytes));
  return entries == LoneWitness::kLosers ? "" : "the backup lacks the entries";
}

// An old copy accepts writes in a keyspace that has since switched to CP mode.
inline std::string old_copy_lists_late_writes(Mode mode) {
  LoneWitness world(mode);
  auto expected = world.listed(2);
  SimNode& node = world.cluster.node(2);
  const auto copy = node.back_up();
  REQUIRE(world.insist(0, QuietCluster::change(KeyspaceRequest::Action::kSwitch, "k/", Mode::kCp)));
  REQUIRE(world.reaches_mode(2, "k/", Mode::kCp));
  world.cluster.wait(2 * kSecond);
  node.crash(false);
  world.set_links(2, &Network::block);
  node.restore(copy);
  node.start();
  REQUIRE(world.insist(2, PutRequest{.key = "k/late", .value = "w"}));
  REQUIRE(world.insist(2, redis_command({"incrby", "k/n", "7"})));
  REQUIRE(world.insist(2, redis_command({"del", "k/1"})));
  expected.insert({"n3:k/late=w", "n3:k/n=7", "n3:k/1="});
  world.set_links(2, &Network::unblock);
  world.cluster.wait(8 * kSecond);
  return world.listed(0) == expected ? "" : "the entries differ";
}

}  // namespace capstan::sim
