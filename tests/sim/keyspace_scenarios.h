// Keyspace scenarios that random schedules rarely reach. Each returns its violation, or "".
#pragma once

#include <doctest/doctest.h>

#include <algorithm>
#include <cstddef>
#include <memory>
#include <optional>
#include <ranges>
#include <set>
#include <string>
#include <utility>
#include <variant>
#include <vector>

#include "ap/engine/clock_guard.h"
#include "ap/engine/engine.h"
#include "core/api/reply_gate.h"
#include "cp/engine/engine.h"
#include "node/machine/machine.h"
#include "tests/sim/quiet_cluster.h"
#include "tests/support/memory_node.h"

namespace capstan::sim {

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
  REQUIRE(world.leader() >= 0);
  REQUIRE(world.log(4)->raft().standing() == cp::Standing::kFresh);
  unreachable.insert(1);
  world.cluster.world.after(3 * kSecond, [&] { unreachable.erase(1); });
  for (const int node : {1, 2}) {
    world.replace_disk(node);
    if (!world.becomes_ready(node)) return "a replaced node stays unready";
  }
  unreachable.clear();
  return world.insist(0, create) ? "" : "the keyspace cannot be created";
}

// Node 0 of an AP cluster begins to create the first keyspace. `victim` loses its disk `delay`
// after another member has opened the Raft log. It returns empty, or else it is removed, and then
// it has never sent a Raft message.
inline std::string disk_is_lost_during_log_creation(int victim, Micros delay, bool returns) {
  using enum KeyspaceRequest::Action;
  QuietCluster world(Mode::kAp);
  const int survivor = (victim + 1) % 3;
  world.cluster.net->drop = [&](int from, int, const node::PeerMessage& message) {
    return !returns && from == victim && std::holds_alternative<cp::Message>(message);
  };
  world.cluster.node(0).submit(QuietCluster::change(kCreate, "a/", Mode::kCp), [](const Reply&) {});
  REQUIRE(world.cluster.within(5 * kSecond, [&] { return world.log(1) != nullptr; }, 100));
  world.cluster.wait(delay);
  if (returns) {
    world.replace_disk(victim);
  } else {
    world.cluster.node(victim).crash(false);
    world.cluster.wait(3 * kSecond);
    const MemberChangeRequest removal{.action = MemberChangeRequest::Action::kRemove,
                                      .member = world.cluster.node(victim).id()};
    if (!world.insist(survivor, removal)) return "the member cannot be removed";
  }
  const bool created = world.insist(survivor, QuietCluster::change(kCreate, "k/", Mode::kCp)) &&
                       world.reaches_mode(survivor, "k/", Mode::kCp);
  if (!created) return "no keyspace can be created";
  REQUIRE(world.insist(survivor, PutRequest{.key = "k/a", .value = "v"}));
  return world.has_key(returns ? victim : survivor, "k/a") ? "" : "the member does not recover";
}

// Every first voter loses its disk after the first keyspace. Only gossip tells them of the log.
inline std::string first_voters_lose_log() {
  QuietCluster world(Mode::kAp);
  REQUIRE(world.insist(0, QuietCluster::change(KeyspaceRequest::Action::kCreate, "k/", Mode::kCp)));
  REQUIRE(world.reaches_mode(0, "k/", Mode::kCp));
  world.cluster.net->drop = [](int, int, const node::PeerMessage& message) {
    return std::holds_alternative<cp::Message>(message);
  };
  for (int node = 0; node < 3; ++node) {
    world.cluster.wait(2 * kSecond);
    world.replace_disk(node);
  }
  world.cluster.net->drop = nullptr;
  world.cluster.wait(5 * kSecond);
  return world.leader() < 0 ? "" : "a second log has begun";
}

// During a rolling upgrade, one member bootstraps the Raft log alone. It later returns to a copy of
// its disk in which the bootstrap is still to come.
inline std::string sole_log_founder_is_rolled_back() {
  Options options;
  options.upgrade = true;
  QuietCluster world(Mode::kAp, 3, options);
  SimNode& founder = world.cluster.node(0);
  founder.submit(QuietCluster::change(KeyspaceRequest::Action::kCreate, "k/", Mode::kCp),
                 [](const Reply&) {});
  REQUIRE(world.cluster.within(5 * kSecond, [&] { return world.log(0) != nullptr; }, 10));
  const auto copy = founder.back_up();
  REQUIRE(world.reaches_mode(1, "k/", Mode::kCp));
  REQUIRE(world.insist(1, PutRequest{.key = "k/a", .value = "v"}));
  world.cluster.wait(kSecond);
  world.set_links(0, &Network::block);
  founder.crash(false);
  founder.restore(copy);
  founder.start();
  world.cluster.wait(2 * kSecond);
  if (world.log(0) != nullptr && world.log(0)->raft().is_leader()) return "a second log has begun";
  world.set_links(0, &Network::unblock);
  const bool recovers = world.reaches_mode(0, "k/", Mode::kCp) && world.has_key(0, "k/a");
  return recovers ? "" : "the keyspace does not recover";
}

// During a rolling upgrade, one member bootstraps the Raft log alone and then crashes.
inline std::string sole_log_voter_is_removed() {
  Options options;
  options.upgrade = true;
  QuietCluster world(Mode::kAp, 5, options);
  world.cluster.net->drop = [](int, int, const node::PeerMessage& message) {
    return std::holds_alternative<cp::Message>(message);
  };
  world.cluster.node(0).submit(
      QuietCluster::change(KeyspaceRequest::Action::kCreate, "k/", Mode::kCp), [](const Reply&) {});
  REQUIRE(world.cluster.within(5 * kSecond, [&] { return world.log(1) != nullptr; }));
  world.cluster.node(0).crash(false);
  world.cluster.wait(3 * kSecond);
  const MemberChangeRequest removal{.action = MemberChangeRequest::Action::kRemove,
                                    .member = world.cluster.node(0).id()};
  const std::optional<Reply> reply = world.cluster.ask(1, removal, 5 * kSecond);
  return reply && reply->outcome == Outcome::kFailed ? "" : "the only voter is removed";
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

// The same move reaches a replica that has yet to correct the timestamp of an earlier start's
// write.
inline std::string keys_leave_before_correction() {
  using enum KeyspaceRequest::Action;
  QuietCluster world(Mode::kAp);
  REQUIRE(world.insist(0, QuietCluster::change(kCreate, "first/", Mode::kCp)));
  REQUIRE(world.reaches_mode(0, "first/", Mode::kCp));
  world.cluster.wait(2 * kSecond);
  const int leader = world.leader(), victim = (leader + 1) % 3;
  REQUIRE(leader >= 0);
  SimNode& node = world.cluster.node(victim);
  world.set_links(victim, &Network::block);
  node.crash(false);
  node.shift_wall(3600 * kSecond);
  node.start();
  REQUIRE(world.insist(victim, PutRequest{.key = "k/a", .value = "v"}));
  node.crash(false);
  world.set_links(victim, &Network::unblock);
  world.cluster.net->drop = [&](int from, int to, const node::PeerMessage& message) {
    const auto* gossip = std::get_if<ap::Message>(&message);
    return (from == victim || to == victim) && gossip != nullptr &&
           std::holds_alternative<ap::Beat>(gossip->body);
  };
  node.start();
  world.cluster.wait(300 * kMillisecond);
  REQUIRE(world.insist(leader, QuietCluster::change(kCreate, "k/", Mode::kCp)));
  world.cluster.wait(100 * kMillisecond);
  world.cluster.net->drop = nullptr;
  if (!world.reaches_mode(leader, "k/", Mode::kCp)) return "the switch does not end";
  world.cluster.wait(3 * kSecond);
  if (!world.has_key(leader, "k/a")) return "the key is lost";
  const auto log = world.cluster.ask(leader, ConflictsRequest{}, kSecond);
  return log && std::get<ConflictsResult>(log->body).total == 0 ? "" : "the write counts as lost";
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

// A switch excludes two members. One reports a write, and the other then reports its deletion,
// or the removal of its TTL.
inline std::string excluded_member_changes_orphan(bool persists) {
  using enum KeyspaceRequest::Action;
  QuietCluster world(Mode::kCp);
  REQUIRE(world.insist(0, QuietCluster::change(kCreate, "k/", Mode::kAp)));
  REQUIRE(world.reaches_mode(0, "k/", Mode::kAp));
  world.cluster.wait(2 * kSecond);
  const int leader = world.leader(), writer = (leader + 1) % 3, holder = (leader + 2) % 3;
  REQUIRE(leader >= 0);
  bool isolated = false;
  world.cluster.net->drop = [&](int from, int to, const node::PeerMessage& message) {
    return (isolated && (from == writer || to == writer)) ||
           (to == leader && QuietCluster::carries_ap_writes(message));
  };
  REQUIRE(world.insist(writer, persists
                                   ? RequestBody(redis_command({"set", "k/a", "v", "px", "900000"}))
                                   : PutRequest{.key = "k/a", .value = "v"}));
  world.cluster.wait(kSecond);
  REQUIRE(world.has_key(holder, "k/a"));
  isolated = true;
  REQUIRE(world.insist(writer, persists ? RequestBody(redis_command({"persist", "k/a"}))
                                        : DeleteRangeRequest{.range = {"k/a", ""}}));

  KeyspaceRequest to_cp = QuietCluster::change(kSwitch, "k/", Mode::kCp);
  to_cp.rule.without = {world.cluster.node(writer).id(), world.cluster.node(holder).id()};
  REQUIRE(world.insist(leader, to_cp));
  REQUIRE(world.reaches_mode(leader, "k/", Mode::kCp));
  world.cluster.wait(kSecond);
  isolated = false;
  world.cluster.wait(3 * kSecond);
  REQUIRE(world.insist(leader, QuietCluster::change(kMergeOrphans, "k/", Mode::kCp)));
  if (persists) {
    world.cluster.wait(kSecond);
    const bool has_ttl = world.log(leader)->mvcc().moments().any();
    return !has_ttl && world.has_key(leader, "k/a") ? "" : "the PERSIST is lost";
  }
  const KeyspacesResult left =
      world.log(leader)->keyspaces().answer(QuietCluster::change(kOrphans, "k/", Mode::kCp));
  const bool is_listed = left.orphans.size() == 1 && !left.orphans[0].value;
  return is_listed || !world.has_key(leader, "k/a") ? "" : "the delete is lost";
}

// The delete of an excluded member reaches every replica, but too late for the cutover. Gossip then
// runs for a while before the member learns of the switch. `stalls`: so do all members.
inline std::string excluded_delete_is_replicated(Mode mode, bool stalls) {
  using enum KeyspaceRequest::Action;
  QuietCluster world(mode);
  const std::string prefix = mode == Mode::kAp ? "" : "k/", key = prefix + "a";
  REQUIRE(world.insist(0, QuietCluster::change(kCreate, "k/", Mode::kAp)));
  REQUIRE(world.reaches_mode(0, "k/", Mode::kAp));
  REQUIRE(world.insist(0, PutRequest{.key = key, .value = "v"}));
  world.cluster.wait(3 * kSecond);
  const int leader = world.leader(), writer = (leader + 1) % 3;
  REQUIRE(leader >= 0);
  bool gossips = false;
  world.cluster.net->drop = [&](int from, int to, const node::PeerMessage& message) {
    if (!std::holds_alternative<cp::Message>(message)) {
      return !gossips && from == writer && QuietCluster::carries_ap_writes(message);
    }
    const KeyspaceRule& rule = world.log(leader)->keyspaces().rules().of(key);
    return to == writer || (stalls && rule.fenced && rule.copies.size() == 2);
  };
  REQUIRE(world.insist(writer, DeleteRangeRequest{.range = {key, ""}}));
  KeyspaceRequest to_cp = QuietCluster::change(kSwitch, prefix, Mode::kCp);
  to_cp.rule.without = {world.cluster.node(writer).id()};
  REQUIRE(world.insist(leader, to_cp));
  world.cluster.wait(kSecond);
  gossips = true;
  world.cluster.wait(8 * kSecond);
  stalls = false;
  REQUIRE(world.reaches_mode(leader, prefix, Mode::kCp));
  REQUIRE(world.has_key(leader, key));
  world.cluster.net->drop = nullptr;
  world.cluster.wait(3 * kSecond);
  world.cluster.ask(leader, QuietCluster::change(kMergeOrphans, prefix, Mode::kCp), kSecond);
  return world.has_key(leader, key) ? "the delete is lost" : "";
}

// A member leaves the Raft log during an exclusion, so it never learns of the end. Only the
// excluded member hears its gossip, and must release it.
inline std::string leaver_outlasts_exclusion() {
  using enum KeyspaceRequest::Action;
  QuietCluster world(Mode::kAp, 4);
  REQUIRE(world.insist(0, QuietCluster::change(kCreate, "k/", Mode::kAp)));
  REQUIRE(world.reaches_mode(0, "k/", Mode::kAp));
  world.cluster.wait(5 * kSecond);
  const int leader = world.leader(), excluded = (leader + 1) % 4, leaver = (leader + 2) % 4;
  REQUIRE(leader >= 0);
  bool is_behind = true, leaves = false;
  world.cluster.net->drop = [&](int from, int to, const node::PeerMessage& message) {
    if (std::holds_alternative<cp::Message>(message)) return is_behind && to == excluded;
    return leaves && from == leaver && to != excluded;
  };
  KeyspaceRequest to_cp = QuietCluster::change(kSwitch, "", Mode::kCp);
  to_cp.rule.without = {world.cluster.node(excluded).id()};
  REQUIRE(world.insist(leader, to_cp));
  REQUIRE(world.reaches_mode(leaver, "", Mode::kCp));
  const MemberChangeRequest removal{.action = MemberChangeRequest::Action::kRemove,
                                    .member = world.cluster.node(leaver).id()};
  leaves = true;
  world.cluster.node(excluded).submit(removal, [](const Reply&) {});
  REQUIRE(world.cluster.within(QuietCluster::kPatience, [&] {
    return !world.log(leader)->raft().config().is_member(removal.member);
  }));
  world.cluster.wait(3 * kSecond);
  REQUIRE(world.cluster.node(leaver).running());
  is_behind = false;
  const auto has_left = [&] { return !world.cluster.node(leaver).running(); };
  return world.cluster.within(QuietCluster::kPatience, has_left) ? "" : "the member never leaves";
}

// A client removes the TTL of a merged orphan. Each member restarts after a compaction.
inline std::string merged_orphan_is_persisted() {
  using enum KeyspaceRequest::Action;
  QuietCluster world(Mode::kCp);
  REQUIRE(world.insist(0, QuietCluster::change(kCreate, "k/", Mode::kAp)));
  REQUIRE(world.reaches_mode(0, "k/", Mode::kAp));
  world.cluster.wait(2 * kSecond);
  const int leader = world.leader(), writer = (leader + 1) % 3;
  REQUIRE(leader >= 0);
  world.cluster.net->drop = [](int, int, const node::PeerMessage& message) {
    return QuietCluster::carries_ap_writes(message);
  };
  REQUIRE(world.insist(writer, redis_command({"set", "k/a", "v", "px", "20000"})));
  KeyspaceRequest to_cp = QuietCluster::change(kSwitch, "k/", Mode::kCp);
  to_cp.rule.without = {world.cluster.node(writer).id()};
  REQUIRE(world.insist(leader, to_cp));
  world.cluster.wait(2 * kSecond);
  REQUIRE(world.insist(leader, QuietCluster::change(kMergeOrphans, "k/", Mode::kCp)));
  world.cluster.wait(kSecond);
  REQUIRE(world.log(leader)->mvcc().moments().any());
  REQUIRE(world.insist(leader, redis_command({"persist", "k/a"})));
  const auto revision = static_cast<std::int64_t>(world.log(leader)->mvcc().revision().value);
  REQUIRE(world.insist(leader, CompactRequest{.revision = revision}));
  for (int node = 0; node < 3; ++node) {
    world.cluster.wait(2 * kSecond);
    world.cluster.node(node).crash(false);
    world.cluster.node(node).start();
  }
  world.cluster.wait(20 * kSecond);
  return world.has_key(leader, "k/a") ? "" : "the persisted key has expired";
}

// Additions to remove-wins sets are concurrent with a removal and a clear. A switch excludes their
// writer, or else begins before the leader has received the removals.
inline std::string removals_cross_switch(bool excludes) {
  using enum KeyspaceRequest::Action;
  QuietCluster world(Mode::kCp);
  REQUIRE(world.insist(0, QuietCluster::change(kCreate, "k/", Mode::kAp)));
  REQUIRE(world.reaches_mode(0, "k/", Mode::kAp));
  world.cluster.wait(2 * kSecond);
  const int leader = world.leader(), other = (leader + 1) % 3;
  REQUIRE(leader >= 0);
  const int adder = excludes ? other : leader, remover = excludes ? leader : other;
  const auto run = [&](int node, const std::vector<std::string>& command) {
    const std::optional<Reply> reply = world.insist(node, redis_command(command));
    REQUIRE(reply);
    return std::get<DataResult>(std::get<TxnResult>(reply->body).responses.at(0).result);
  };
  // The third member receives no write before the switch, so all markers remain.
  const int third = (other + 1) % 3;
  bool connected = false;
  world.cluster.net->drop = [&](int, int to, const node::PeerMessage& message) {
    return QuietCluster::carries_ap_writes(message) && (!connected || to == third) &&
           (excludes || !world.cluster.node(leader).machine()->rules().of("k/").fenced);
  };
  if (excludes) {  // The writer sees these removals before it adds the elements again.
    run(adder, {"rw.add", "k/s", "twice"});
    run(remover, {"rw.rem", "k/s", "again", "twice"});
    connected = true;
    world.cluster.wait(3 * kSecond);
    connected = false;
  }
  run(adder, {"rw.add", "k/s", "again", "kept", "removed", "twice"});
  run(adder, {"rw.add", "k/t", "cleared"});
  run(remover, {"rw.rem", "k/s", "removed"});
  run(remover, {"rw.clear", "k/t"});
  run(remover, {"rw.add", "k/t", "later"});

  KeyspaceRequest to_cp = QuietCluster::change(kSwitch, "k/", Mode::kCp);
  if (excludes) {
    to_cp.rule.without = {world.cluster.node(other).id(), world.cluster.node(third).id()};
  }
  REQUIRE(world.insist(leader, to_cp));
  if (!world.reaches_mode(leader, "k/", Mode::kCp)) return "the switch is blocked";
  world.cluster.wait(2 * kSecond);
  if (excludes) REQUIRE(world.insist(leader, QuietCluster::change(kMergeOrphans, "k/", Mode::kCp)));
  std::string all;
  for (const char* key : {"k/s", "k/t"}) {
    const DataResult members = run(leader, {"rw.members", key});
    for (const DataResult& member : std::get<std::vector<DataResult>>(members.value)) {
      all += ' ' + std::get<std::string>(member.value);
    }
  }
  if (all != (excludes ? " again kept later" : " again kept twice later"))
    return "the sets hold" + all;
  const KeyspacesResult left =
      world.log(leader)->keyspaces().answer(QuietCluster::change(kOrphans, "k/", Mode::kCp));
  if (excludes && left.orphans.size() != 3) return "an unmerged addition is not listed";
  return world.log(leader)->mvcc().moments().any() ? "a marker has reached CP mode" : "";
}

// Additions lose to a removal and a clear while their keys leave the founding AP group, which keeps
// its conflict log. An empty prefix switches the default keyspace. The cleared set needs two
// batches.
inline std::string additions_lose_during_switch(const std::string& prefix) {
  using enum KeyspaceRequest::Action;
  QuietCluster world(Mode::kAp);
  REQUIRE(world.insist(0, QuietCluster::change(kCreate, "other/", Mode::kCp)));
  REQUIRE(world.reaches_mode(0, "other/", Mode::kCp));
  world.cluster.wait(2 * kSecond);
  world.cluster.net->drop = [&](int, int to, const node::PeerMessage& message) {
    const KeyspaceRule& rule = world.cluster.node(to).machine()->rules().of("k/");
    return QuietCluster::carries_ap_writes(message) && rule.mode == Mode::kAp && !rule.fenced;
  };
  std::vector<std::string> add_many{"rw.add", "k/t"};
  std::multiset<std::string> expected{"removed"};
  for (int i = 0; i < 1100; ++i) expected.insert(add_many.emplace_back(std::to_string(i)));
  REQUIRE(world.insist(1, redis_command(add_many)));
  REQUIRE(world.insist(1, redis_command({"rw.add", "k/s", "kept", "removed"})));
  REQUIRE(world.insist(2, redis_command({"rw.rem", "k/s", "removed"})));
  REQUIRE(world.insist(2, redis_command({"rw.clear", "k/t"})));
  REQUIRE(world.insist(2, redis_command({"rw.add", "k/t", "later"})));
  const auto action = prefix.empty() ? kSwitch : kCreate;
  REQUIRE(world.insist(0, QuietCluster::change(action, prefix, Mode::kCp)));
  REQUIRE(world.reaches_mode(0, prefix, Mode::kCp));
  world.cluster.net->drop = nullptr;
  world.cluster.wait(6 * kSecond);

  for (int node = 0; node < 3; ++node) {
    world.cluster.node(node).crash(false);
    world.cluster.node(node).start();
    REQUIRE(world.becomes_ready(node));
    const std::optional<Reply> reply = world.insist(node, ConflictsRequest{.limit = 2000});
    REQUIRE(reply);
    std::multiset<std::string> logged;
    for (const Conflict& lost : std::get<ConflictsResult>(reply->body).conflicts) {
      if (lost.rule != "remove-wins" || !lost.loser_id.starts_with("n2:") ||
          !lost.winner_id.starts_with("n3:") || !lost.winner_deletes) {
        return "the entry of " + lost.loser_id + " is wrong";
      }
      logged.insert(lost.loser_value);
    }
    if (logged != expected) return std::to_string(logged.size()) + " additions are logged";
    if (world.cluster.node(node).machine()->groups().gossip()->expires()) return "a marker remains";
  }
  return "";
}

// An excluded member has renewed a key, which expires for the other members before the switch.
inline std::string excluded_member_has_renewed_key() {
  using enum KeyspaceRequest::Action;
  QuietCluster world(Mode::kCp);
  REQUIRE(world.insist(0, QuietCluster::change(kCreate, "k/", Mode::kAp)));
  REQUIRE(world.reaches_mode(0, "k/", Mode::kAp));
  world.cluster.wait(2 * kSecond);
  const int leader = world.leader(), writer = (leader + 1) % 3;
  REQUIRE(leader >= 0);
  REQUIRE(world.insist(writer, redis_command({"set", "k/a", "v", "px", "1500"})));
  world.cluster.wait(kSecond);
  world.cluster.net->drop = [writer](int from, int to, const node::PeerMessage& message) {
    return (from == writer || to == writer) && QuietCluster::carries_ap_writes(message);
  };
  REQUIRE(world.insist(writer, redis_command({"pexpire", "k/a", "600000"})));
  world.cluster.wait(9 * kSecond);
  KeyspaceRequest to_cp = QuietCluster::change(kSwitch, "k/", Mode::kCp);
  to_cp.rule.without = {world.cluster.node(writer).id()};
  REQUIRE(world.insist(leader, to_cp));
  world.cluster.wait(4 * kSecond);
  REQUIRE(world.insist(leader, QuietCluster::change(kMergeOrphans, "k/", Mode::kCp)));
  world.cluster.wait(2 * kSecond);
  return world.has_key(leader, "k/a") ? "" : "the renewed key is lost";
}

// An orphan expires between its report and its merge. Every member is read during the merge.
inline std::string expired_orphan_is_merged(bool serializable) {
  using enum KeyspaceRequest::Action;
  std::string violation;
  QuietCluster world(Mode::kCp);
  REQUIRE(world.insist(0, QuietCluster::change(kCreate, "k/", Mode::kAp)));
  REQUIRE(world.reaches_mode(0, "k/", Mode::kAp));
  world.cluster.wait(2 * kSecond);
  const int leader = world.leader(), writer = (leader + 1) % 3;
  REQUIRE(leader >= 0);
  world.cluster.net->drop = [](int, int, const node::PeerMessage& message) {
    return QuietCluster::carries_ap_writes(message);
  };
  REQUIRE(world.insist(writer, redis_command({"set", "k/a", "v", "px", "3000"})));
  KeyspaceRequest to_cp = QuietCluster::change(kSwitch, "k/", Mode::kCp);
  to_cp.rule.without = {world.cluster.node(writer).id()};
  REQUIRE(world.insist(leader, to_cp));
  world.cluster.wait(4 * kSecond);

  const auto check = [&](const Reply& reply) {
    const auto* range = std::get_if<RangeResult>(&reply.body);
    if (range != nullptr && range->count > 0) violation = "a read returns the expired key";
    if (range == nullptr && !serializable) violation = reply.detail;
  };
  for (int i = 0; i < 600; ++i) {
    world.cluster.world.after(Micros{50} * i, [&, i] {
      const KeyRange range = i % 2 == 0 ? KeyRange{"k/a", ""} : KeyRange{"k/", "k0"};
      world.cluster.node(i % 3).submit(RangeRequest{.range = range, .serializable = serializable},
                                       check);
    });
  }
  REQUIRE(world.insist(leader, QuietCluster::change(kMergeOrphans, "k/", Mode::kCp)));
  world.cluster.wait(2 * kSecond);
  return world.has_key(leader, "k/a") ? "the key stays" : violation;
}

// An excluded member removes a TTL. Before the merge, the key passes through an inner AP keyspace.
inline std::string orphaned_persist_meets_inner_keyspace(bool at_version_2) {
  using enum KeyspaceRequest::Action;
  Options options;
  options.upgrade = at_version_2;
  options.old_version = ClusterVersion::k2;
  QuietCluster world(Mode::kCp, 3, options);
  REQUIRE(world.insist(0, QuietCluster::change(kCreate, "k/", Mode::kAp)));
  REQUIRE(world.reaches_mode(0, "k/", Mode::kAp));
  REQUIRE(world.insist(0, redis_command({"set", "k/inner/a", "v", "px", "900000"})));
  world.cluster.wait(2 * kSecond);
  const int leader = world.leader(), writer = (leader + 1) % 3;
  REQUIRE(leader >= 0);
  world.cluster.net->drop = [](int, int, const node::PeerMessage& message) {
    return QuietCluster::carries_ap_writes(message);
  };
  REQUIRE(world.insist(writer, redis_command({"persist", "k/inner/a"})));
  KeyspaceRequest to_cp = QuietCluster::change(kSwitch, "k/", Mode::kCp);
  to_cp.rule.without = {world.cluster.node(writer).id()};
  REQUIRE(world.insist(leader, to_cp));
  world.cluster.wait(4 * kSecond);
  world.cluster.net->drop = nullptr;
  if (at_version_2) {  // the list cannot keep the TTL, so the merge must come first
    const KeyspaceRequest create = QuietCluster::change(kCreate, "k/inner/", Mode::kAp);
    const std::optional<Reply> reply = world.cluster.ask(leader, create, 5 * kSecond);
    if (!reply || reply->outcome != Outcome::kFailed) return "the key moves before the merge";
    REQUIRE(world.insist(leader, QuietCluster::change(kMergeOrphans, "k/", Mode::kCp)));
    return world.insist(leader, create) ? "" : "the key cannot move after the merge";
  }
  for (const auto& [action, mode] : {std::pair{kCreate, Mode::kAp}, {kSwitch, Mode::kCp}}) {
    if (!world.insist(leader, QuietCluster::change(action, "k/inner/", mode))) {
      return "the key cannot move before the merge";
    }
    REQUIRE(world.reaches_mode(leader, "k/inner/", mode));
  }
  REQUIRE(world.insist(leader, QuietCluster::change(kMergeOrphans, "k/", Mode::kCp)));
  world.cluster.wait(kSecond);
  const KeyspacesResult left =
      world.log(leader)->keyspaces().answer(QuietCluster::change(kOrphans, "k/", Mode::kCp));
  return left.orphans.size() == 1 ? "" : "the PERSIST is not listed";
}

// Keys move from an AP keyspace to an inner CP keyspace. A member evicts their old rows, and is
// excluded from a switch of the outer keyspace before it has replicated those deletes.
inline std::string excluded_member_has_evicted_rows(bool drops_inner) {
  using enum KeyspaceRequest::Action;
  QuietCluster world(Mode::kCp);
  REQUIRE(world.insist(0, QuietCluster::change(kCreate, "k/", Mode::kAp)));
  REQUIRE(world.reaches_mode(0, "k/", Mode::kAp));
  const std::vector<std::vector<std::string>> writes{{"set", "k/inner/a", "v", "px", "900000"},
                                                     {"incrby", "k/inner/n", "5"},
                                                     {"hset", "k/inner/h", "f", "v"},
                                                     {"sadd", "k/inner/s", "m"},
                                                     {"set", "k/outer", "v"}};
  for (const auto& words : writes) REQUIRE(world.insist(0, redis_command(words)));
  world.cluster.wait(2 * kSecond);
  const int leader = world.leader(), absent = (leader + 1) % 3;
  REQUIRE(leader >= 0);
  world.cluster.net->drop = [=](int from, int to, const node::PeerMessage& message) {
    return (from == absent || to == absent) && QuietCluster::carries_ap_writes(message);
  };
  REQUIRE(world.insist(leader, QuietCluster::change(kCreate, "k/inner/", Mode::kCp)));
  REQUIRE(world.reaches_mode(absent, "k/inner/", Mode::kCp));
  world.cluster.wait(20 * kSecond);
  REQUIRE(world.insist(absent, redis_command({"del", "k/outer"})));
  world.set_links(absent, &Network::block);
  KeyspaceRequest to_cp = QuietCluster::change(kSwitch, "k/", Mode::kCp);
  to_cp.rule.without = {world.cluster.node(absent).id()};
  REQUIRE(world.insist(leader, to_cp));
  REQUIRE(world.reaches_mode(leader, "k/", Mode::kCp));
  const KeyspaceRequest drop = QuietCluster::change(kDrop, "k/inner/", Mode::kCp);
  if (drops_inner) world.cluster.ask(leader, drop, 5 * kSecond);
  world.set_links(absent, &Network::unblock);
  world.cluster.wait(4 * kSecond);
  const KeyspacesResult left =
      world.log(leader)->keyspaces().answer(QuietCluster::change(kOrphans, "k/", Mode::kCp));
  if (left.orphans.size() != 1) return std::to_string(left.orphans.size()) + " orphans";
  REQUIRE(world.insist(leader, QuietCluster::change(kMergeOrphans, "k/", Mode::kCp)));
  REQUIRE(world.insist(leader, drop));
  const bool is_right = world.has_key(leader, "k/inner/a") && !world.has_key(leader, "k/outer");
  return is_right ? "" : "the merge has deleted the wrong keys";
}

// A client watches a new CP keyspace while the surrounding AP group still has its old rows.
inline std::string new_cp_keyspace_is_watched(Mode mode, bool key_events) {
  using enum KeyspaceRequest::Action;
  QuietCluster world(mode);
  REQUIRE(world.insist(0, QuietCluster::change(kCreate, "k/", Mode::kAp)));
  REQUIRE(world.reaches_mode(0, "k/", Mode::kAp));
  world.cluster.ask(0, QuietCluster::change(kCreate, "k/inner/", Mode::kCp), kMillisecond);
  node::Machine& machine = *world.cluster.node(0).machine();
  const auto rule = [&] { return machine.rules().of("k/inner/a"); };
  for (int step = 0; step < 100'000 && rule().mode != Mode::kCp; ++step) world.cluster.wait(100);
  REQUIRE((rule().mode == Mode::kCp && rule().within));
  std::string role;
  Request status = node::internal_request(StatusRequest());
  status.epoch = rule().epoch;
  machine.submit(std::move(status),
                 [&](const Reply& reply) { role = status_in(reply.body)->role; });
  if (role != "leader" && role != "follower") return "the status has the role \"" + role + '"';
  const auto stream = machine.watch({.ready = [] {}, .key_events = key_events});
  WatchRequest request;
  request.range.key = "k/inner/a";
  stream->create(request);
  REQUIRE(world.insist(0, redis_command({"set", "k/inner/a", "v"})));
  world.cluster.wait(kSecond);
  while (const std::optional<WatchMessage> message = stream->next()) {
    if (message->canceled) return "the watch was canceled: " + message->cancel_reason;
    if (!message->events.empty()) return "";
  }
  return "the watch has missed a write";
}

// The operator merges an orphan with a TTL while an inner AP keyspace takes over its key.
inline std::string orphan_is_merged_at_cutover() {
  using enum KeyspaceRequest::Action;
  Micros cutover = 0;  // the first run measures it
  for (Micros lead = 0; lead < 8 * kMillisecond; lead += 200) {
    QuietCluster world(Mode::kCp);
    REQUIRE(world.insist(0, QuietCluster::change(kCreate, "k/", Mode::kAp)));
    REQUIRE(world.reaches_mode(0, "k/", Mode::kAp));
    REQUIRE(world.insist(0, PutRequest{.key = "k/inner/old", .value = "v"}));
    world.cluster.wait(2 * kSecond);
    const int leader = world.leader(), writer = (leader + 1) % 3;
    REQUIRE(leader >= 0);
    world.cluster.net->drop = [](int, int, const node::PeerMessage& message) {
      return QuietCluster::carries_ap_writes(message);
    };
    REQUIRE(world.insist(writer, redis_command({"set", "k/inner/a", "v", "px", "4000"})));
    KeyspaceRequest to_cp = QuietCluster::change(kSwitch, "k/", Mode::kCp);
    to_cp.rule.without = {world.cluster.node(writer).id()};
    REQUIRE(world.insist(leader, to_cp));
    world.cluster.wait(3 * kSecond);
    world.cluster.net->drop = nullptr;
    world.cluster.node(leader).submit(QuietCluster::change(kCreate, "k/inner/", Mode::kAp),
                                      [](const Reply&) {});
    if (lead == 0) {
      const KeyspaceRules& rules = world.log(leader)->keyspaces().rules();
      REQUIRE(world.cluster.within(
          5 * kSecond, [&] { return rules.of("k/inner/").mode == Mode::kAp; }, 50));
      cutover = world.cluster.world.now();
    }
    world.cluster.wait(std::max<Micros>(cutover - lead - world.cluster.world.now(), 0));
    REQUIRE(world.insist(leader, QuietCluster::change(kMergeOrphans, "k/", Mode::kCp)));
    REQUIRE(world.reaches_mode(leader, "k/inner/", Mode::kAp));
    world.cluster.wait(2 * kSecond);
    if (world.has_key(leader, "k/inner/a")) return "the key has lost its TTL";
  }
  return "";
}

// A client repeats an increment with its request ID throughout a switch to CP mode. Each retry
// waits behind a quorum read of its connection, which gets no votes.
inline std::string retries_cross_switch(Mode mode, const std::string& prefix) {
  using enum KeyspaceRequest::Action;
  struct Connection final : ReplyGate {
    State admit_reply() override { return State::kOpen; }
    void add_output(std::ptrdiff_t /*bytes*/) override {}
  };
  QuietCluster world(mode);
  REQUIRE(world.insist(0, QuietCluster::change(kCreate, "k/", Mode::kAp)));
  REQUIRE(world.reaches_mode(0, "k/", Mode::kAp));
  world.cluster.wait(2 * kSecond);
  world.cluster.net->drop = [](int, int, const node::PeerMessage& message) {
    const auto* gossip = std::get_if<ap::Message>(&message);
    return gossip != nullptr && std::holds_alternative<ap::QuorumVote>(gossip->body);
  };
  const RangeRequest get{.range = {prefix + "n", ""}};
  Request read = request_of(get), increment = request_of(redis_command({"incr", prefix + "n"}));
  read.consistency = parse_consistency("quorum").value();
  increment.request_id = "once";
  read.caller = increment.caller = kRootUser;
  SimNode& node = world.cluster.node((world.leader() + 1) % 3);
  node.submit(Request(increment), [](const Reply&) {});
  for (Micros delay = 0; delay < kSecond; delay += kMillisecond) {
    world.cluster.world.after(delay, [&] {
      read.caller.gate = increment.caller.gate = std::make_shared<Connection>();
      for (const Request& each : {read, increment}) node.submit(each, [](const Reply&) {});
    });
  }
  const bool exists = node.machine()->rules().find(prefix) != nullptr;
  REQUIRE(world.insist(0, QuietCluster::change(exists ? kSwitch : kCreate, prefix, Mode::kCp)));
  REQUIRE(world.reaches_mode(0, prefix, Mode::kCp));
  world.cluster.wait(10 * kSecond);
  const Reply reply = world.insist(0, get).value_or(Reply());
  const std::string& sum = std::get<RangeResult>(reply.body).kvs.at(0).value;
  return sum == "1" ? "" : "the counter is " + sum;
}

// A member starts on a copy from before a switch to CP mode. A client writes to the old AP store
// as soon as Raft has detected the rollback.
inline std::string old_copy_is_detected() {
  using enum KeyspaceRequest::Action;
  QuietCluster world(Mode::kCp);
  REQUIRE(world.insist(0, QuietCluster::change(kCreate, "k/", Mode::kAp)));
  REQUIRE(world.reaches_mode(0, "k/", Mode::kAp));
  world.cluster.wait(2 * kSecond);
  const int leader = world.leader(), victim = (leader + 1) % 3;
  REQUIRE(leader >= 0);
  SimNode& node = world.cluster.node(victim);
  const auto copy = node.back_up();
  node.crash(false);
  node.start();
  world.cluster.wait(2 * kSecond);
  REQUIRE(world.insist(leader, QuietCluster::change(kSwitch, "k/", Mode::kCp)));
  REQUIRE(world.reaches_mode(victim, "k/", Mode::kCp));

  node.crash(false);
  node.restore(copy);
  world.cluster.net->drop = [&](int from, int to, const node::PeerMessage&) {
    return from == victim || to == victim;
  };
  node.start();
  world.cluster.wait(3 * kSecond);
  world.cluster.net->drop = nullptr;
  const auto knows = [&] { return world.log(victim)->raft().standing() != cp::Standing::kNormal; };
  REQUIRE(world.cluster.within(5 * kSecond, knows, 10));
  const std::optional<Reply> reply =
      world.cluster.ask(victim, PutRequest{.key = "k/a", .value = "v"}, kSecond);
  return reply && reply->outcome == Outcome::kFailed ? "" : "the outdated store accepts a write";
}

// A keyspace leaves an AP store that stays open. One member misses the cutover, but receives the
// deletes that clear the store. It is asked for a backup, and its Raft log resumes after `lag`.
// Returns the refusal of the backup, if there is one.
inline std::string backup_misses_cutover(const std::string& prefix, Micros lag) {
  using enum KeyspaceRequest::Action;
  QuietCluster world(Mode::kAp);
  REQUIRE(world.insist(0, QuietCluster::change(kCreate, "other/", Mode::kCp)));
  REQUIRE(world.reaches_mode(0, "other/", Mode::kCp));
  REQUIRE(world.insist(0, PutRequest{.key = "k/a", .value = "v"}));
  world.cluster.wait(2 * kSecond);
  const int leader = world.leader(), victim = (leader + 1) % 3;
  REQUIRE(leader >= 0);
  SimNode& node = world.cluster.node(victim);
  world.cluster.net->drop = [&](int, int to, const node::PeerMessage& message) {
    const KeyspaceRule* rule = world.cluster.node(leader).machine()->rules().find(prefix);
    const auto is_confirmed = [&](const CopyReport& copy) {
      return copy.member == node.id() && !copy.digest.empty();
    };
    return to == victim && std::holds_alternative<cp::Message>(message) && rule != nullptr &&
           (rule->mode == Mode::kCp || std::ranges::any_of(rule->copies, is_confirmed));
  };
  const auto action = prefix.empty() ? kSwitch : kCreate;
  REQUIRE(world.insist(leader, QuietCluster::change(action, prefix, Mode::kCp)));
  REQUIRE(world.cluster.within(QuietCluster::kPatience, [&] {
    return !node.machine()->ap_engine()->find_row("k/a", [](const auto&) {});
  }));
  REQUIRE(node.machine()->rules().of("k/a").fenced);

  bool ready = false;
  std::unique_ptr<BackupStream> stream;
  node.post(
      [&](node::Machine& machine) { stream = machine.backup(kRootUser, [&] { ready = true; }); });
  world.cluster.wait(lag);
  world.cluster.net->drop = nullptr;
  REQUIRE(world.cluster.within(QuietCluster::kPatience, [&] { return ready; }));
  std::string file;
  for (bool last = false; !last;) {
    const auto piece = stream->next().value();
    if (!piece) return piece.error().detail;
    file += piece->bytes;
    last = piece->last;
  }
  test::MemoryNode restored(Mode::kAp, 1'000'000);
  REQUIRE(restored.restore(file));
  restored.start();
  REQUIRE(restored.settle());
  const Reply reply = restored.ask(RangeRequest{.range = {"k/a", ""}});
  return std::get<RangeResult>(reply.body).kvs.empty() ? "the backup lacks the key" : "";
}

struct KeyspaceWithKey : QuietCluster {
  KeyspaceWithKey() : QuietCluster(Mode::kCp) {
    REQUIRE(insist(0, change(KeyspaceRequest::Action::kCreate, "k/", Mode::kAp)));
    REQUIRE(reaches_mode(0, "k/", Mode::kAp));
    REQUIRE(insist(0, PutRequest{.key = "k/a", .value = "v"}));
    cluster.wait(3 * kSecond);
    REQUIRE(leader() >= 0);
  }
  static KeyspaceRequest to_cp() {
    return change(KeyspaceRequest::Action::kSwitch, "k/", Mode::kCp);
  }
};

// Two batches of an earlier leader of a switch reach the Raft log. The first has the current value
// of a key and is applied when the leader begins its copy. The second has another value.
inline std::string earlier_batch_commits_late() {
  KeyspaceWithKey world;
  const int leader = world.leader();
  SimNode& node = world.cluster.node(leader);
  const Epoch attempt = next(world.log(leader)->keyspaces().last_epoch());
  const auto append_batch = [&](std::uint64_t number, const std::string& value) {
    const KeyspaceStep step{.kind = KeyspaceStep::Kind::kCarry,
                            .prefix = "k/",
                            .about = attempt,
                            .batch = number,
                            .rows = {{"k/a", value}}};
    node.post([step](node::Machine& machine) {
      machine.groups().log()->submit(node::internal_request(step), [](const Reply&) {});
    });
    world.cluster.wait(20 * kMillisecond);
  };

  const Index before = world.log(leader)->raft().log().last_index();
  node.submit(request_of(KeyspaceWithKey::to_cp()), [](const Reply&) {});
  REQUIRE(world.cluster.within(
      kSecond, [&] { return world.log(leader)->raft().log().last_index() > before; }, 10));
  std::vector<std::pair<int, node::PeerMessage>> replies;
  world.cluster.net->drop = [&](int from, int to, const node::PeerMessage& message) {
    if (to != leader || !std::holds_alternative<cp::Message>(message)) return false;
    replies.emplace_back(from, message);
    return true;
  };
  append_batch(0, "v");
  const auto first_replies = replies;
  append_batch(1, "outdated");
  // The newest reply commits the switch and the first batch together.
  for (const auto& [from, message] : first_replies | std::views::reverse) {
    node.deliver(from, message);
  }
  world.cluster.wait(10 * kMillisecond);
  REQUIRE(world.log(leader)->keyspaces().row("k/a") == "v");
  world.cluster.net->drop = nullptr;
  REQUIRE(world.reaches_mode(leader, "k/", Mode::kCp));
  return world.log(leader)->keyspaces().row("k/a") == "v" ? "" : "the outdated value remains";
}

// A member confirms the fence and misses the cutover. A client then deletes the key in CP mode.
inline std::string fenced_member_is_read() {
  KeyspaceWithKey world;
  const int leader = world.leader(), victim = (leader + 1) % 3;
  world.cluster.net->drop = [&](int, int to, const node::PeerMessage&) {
    const KeyspaceRule& rule = world.cluster.node(leader).machine()->rules().of("k/");
    const MemberId id = world.cluster.node(victim).id();
    return to == victim &&
           (rule.mode == Mode::kCp || std::ranges::count(rule.copies, id, &CopyReport::member) > 0);
  };
  REQUIRE(world.insist(leader, KeyspaceWithKey::to_cp()));
  REQUIRE(world.reaches_mode(leader, "k/", Mode::kCp));
  REQUIRE(world.insist(leader, redis_command({"del", "k/a"})));
  REQUIRE(world.cluster.node(victim).machine()->rules().of("k/").fenced);
  const auto reply = world.cluster.ask(victim, RangeRequest{.range = {"k/a", ""}}, kSecond);
  return reply && reply->outcome != Outcome::kFailed ? "the fenced replica serves a read" : "";
}

// The disk of a member hangs before it records that the fence is committed. After a crash, that
// member would accept AP writes again.
inline std::string fence_is_not_stored() {
  KeyspaceWithKey world;
  const int leader = world.leader(), victim = (leader + 1) % 3;
  const auto is_fenced = [&](int node) {
    return world.cluster.node(node).machine()->rules().of("k/").fenced;
  };
  world.cluster.net->drop = [&](int, int to, const node::PeerMessage& message) {
    const auto* raft = std::get_if<cp::Message>(&message);
    const cp::Engine& log = *world.log(leader);
    return to == victim && raft != nullptr &&
           (is_fenced(leader) || log.raft().commit() > log.applied());
  };
  world.cluster.node(leader).submit(request_of(KeyspaceWithKey::to_cp()), [](const Reply&) {});
  REQUIRE(world.cluster.within(5 * kSecond, [&] { return is_fenced(leader); }));
  world.cluster.wait(20 * kMillisecond);
  REQUIRE(!is_fenced(victim));
  world.cluster.node(victim).volume().stalled_until = world.cluster.world.now() + 2 * kSecond;
  world.cluster.net->drop = nullptr;
  world.cluster.wait(kSecond);
  const KeyspaceRule& rule = world.cluster.node(leader).machine()->rules().of("k/");
  const MemberId id = world.cluster.node(victim).id();
  const bool has_confirmed =
      rule.mode == Mode::kCp || std::ranges::count(rule.copies, id, &CopyReport::member) > 0;
  return has_confirmed ? "the member confirms a fence that is not durable" : "";
}

}  // namespace capstan::sim
