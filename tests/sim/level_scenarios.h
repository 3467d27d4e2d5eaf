// Histories that random schedules rarely reach. Each returns its violation, or "".
#pragma once

#include <doctest/doctest.h>

#include <array>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "engine/write_timeout.h"
#include "tests/sim/quiet_cluster.h"

namespace capstan::sim {

inline const PutRequest kLevelPut{.key = "a", .value = "v"};
inline const RangeRequest kLevelGet{.range = {"a", ""}};

inline Request request_at(std::string_view levels, RequestBody body) {
  Request request = request_of(std::move(body));
  request.consistency = parse_consistency(levels).value();
  return request;
}

inline Reply reply_to(QuietCluster& world, int node, Request request) {
  const auto slot = std::make_shared<std::optional<Reply>>();
  world.cluster.node(node).submit(std::move(request),
                                  [slot](Reply&& reply) { *slot = std::move(reply); });
  REQUIRE(world.cluster.within(QuietCluster::kPatience, [&] { return slot->has_value(); }));
  return slot->value_or(Reply());
}

inline Reply ask_at(QuietCluster& world, int node, std::string_view levels, RequestBody body) {
  return reply_to(world, node, request_at(levels, std::move(body)));
}

// A quorum read of the key: "found", "stale" or "refused".
inline std::string quorum_read_at(QuietCluster& world, int node) {
  const Reply reply = ask_at(world, node, "quorum", kLevelGet);
  const auto* range = std::get_if<RangeResult>(&reply.body);
  return range == nullptr ? "refused" : range->count == 1 ? "found" : "stale";
}

// Two of three members leave at once, and lose contact with the third. They cannot know whether it
// has removed them and confirms writes alone.
inline std::string two_members_leave_at_once() {
  QuietCluster world(Mode::kAp);
  world.set_links(0, &Network::block);
  for (const int number : {1, 2}) {
    SimNode& node = world.cluster.node(number);
    node.post([id = node.id()](const node::Machine& machine) {
      const MemberChangeRequest removal{.action = MemberChangeRequest::Action::kRemove,
                                        .member = id};
      machine.groups().default_group().engine->submit(request_of(removal), [](const Reply&) {});
    });
  }
  world.cluster.wait(200 * kMillisecond);
  return quorum_read_at(world, 1) == "refused" ? "" : "the leaving members form a quorum";
}

// Node 2 misses an increment, and has the slower clock. Its client then overwrites the counter.
inline std::string write_meets_lagging_replica() {
  QuietCluster world(Mode::kAp);
  world.cluster.node(0).shift_wall(200 * kMillisecond);
  world.cluster.net->drop = [](int, int to, const node::PeerMessage& message) {
    return to == 2 && QuietCluster::carries_ap_writes(message);
  };
  REQUIRE(ask_at(world, 0, "quorum", redis_command({"incrby", "a", "5"})).outcome == Outcome::kOk);
  world.cluster.world.after(50 * kMillisecond, [&] { world.cluster.net->drop = nullptr; });
  REQUIRE(ask_at(world, 2, "quorum", PutRequest{.key = "a", .value = "0"}).outcome == Outcome::kOk);
  const Reply reply = ask_at(world, 1, "quorum", kLevelGet);
  const std::string value = std::get<RangeResult>(reply.body).kvs.at(0).value;
  return value == "0" ? "" : "the counter is " + value;
}

// Two attempts of one write wait for their reads. Only the first gets its votes.
inline std::string retry_waits_beside_first_attempt() {
  std::optional<Outcome> retry;
  Options options;
  options.delay_min = options.delay_max = 20 * kMillisecond;
  QuietCluster world(Mode::kAp, 3, options);
  Request request = request_at("quorum", kLevelPut);
  request.request_id = "once";
  world.cluster.node(0).submit(request, [](const Reply&) {});
  world.cluster.wait(10 * kMillisecond);
  world.cluster.net->drop = [](int from, int, const node::PeerMessage&) { return from == 0; };
  world.cluster.node(0).submit(request, [&](const Reply& reply) { retry = reply.outcome; });
  world.cluster.wait(10 * kSecond);
  REQUIRE(world.has_key(0, kLevelPut.key));
  return retry == Outcome::kUnknown ? "" : "the outcome of the retry is not unknown";
}

// A write begins its read during a switch to CP mode, and gets its votes behind the fence.
inline std::string reading_write_meets_fence() {
  using enum KeyspaceRequest::Action;
  std::optional<Reply> reply;
  std::vector<std::pair<int, node::PeerMessage>> votes;
  Options options;
  options.delay_min = options.delay_max = 20 * kMillisecond;
  QuietCluster world(Mode::kAp, 3, options);
  SimNode& node = world.cluster.node(0);
  REQUIRE(world.insist(0, QuietCluster::change(kConfigure, "", Mode::kCp)));  // starts the log
  world.cluster.wait(2 * kSecond);
  REQUIRE(world.insist(0, QuietCluster::change(kSwitch, "", Mode::kCp)));
  const auto is_fenced = [&] { return node.machine()->rules().own().fenced; };
  REQUIRE(!is_fenced());
  world.cluster.net->drop = [&](int from, int, const node::PeerMessage& message) {
    const auto* gossip = std::get_if<ap::Message>(&message);
    if (gossip == nullptr || !std::holds_alternative<ap::QuorumVote>(gossip->body)) return false;
    votes.emplace_back(from, message);
    return true;
  };
  node.submit(request_at("quorum", kLevelPut), [&](Reply&& given) { reply = std::move(given); });
  REQUIRE(world.cluster.within(2 * kSecond, [&] { return is_fenced() && !votes.empty(); }));
  world.cluster.net->drop = nullptr;
  for (auto& [from, vote] : votes) node.deliver(from, std::move(vote));
  world.cluster.wait(5 * kSecond);
  return reply && reply->outcome == Outcome::kOk ? "" : "the write is not acknowledged";
}

// One of two holders loses its disk, and is filled by the member that lacks the write.
inline std::string holder_is_rebuilt(bool restarts) {
  QuietCluster world(Mode::kAp);
  world.cluster.node(2).crash(false);
  REQUIRE(ask_at(world, 0, "quorum", kLevelPut).outcome == Outcome::kOk);
  world.cluster.node(0).crash(false);
  world.replace_disk(1);
  world.cluster.node(2).start();
  REQUIRE(world.becomes_ready(1));
  if (restarts) {
    world.cluster.node(1).crash(true);
    world.cluster.node(1).start();
  }
  world.cluster.wait(2 * kSecond);
  for (const int node : {1, 2}) {
    if (quorum_read_at(world, node) == "stale") return "a read misses the write";
  }
  world.cluster.node(0).start();
  world.cluster.wait(2 * kSecond);
  world.cluster.node(0).crash(false);
  return quorum_read_at(world, 2) == "found" ? "" : "the rebuilt replica does not vote again";
}

// Three of five members hold a write. Two of them are removed, and the third fails.
inline std::string holders_are_removed() {
  QuietCluster world(Mode::kAp, 5);
  world.cluster.net->drop = [](int, int to, const node::PeerMessage& message) {
    return to >= 3 && QuietCluster::carries_ap_writes(message);
  };
  REQUIRE(ask_at(world, 0, "quorum", kLevelPut).outcome == Outcome::kOk);
  for (const int node : {0, 1}) {
    world.cluster.node(node).crash(false);
    world.cluster.wait(2 * kSecond);
    REQUIRE(world.insist(2, MemberChangeRequest{.action = MemberChangeRequest::Action::kRemove,
                                                .member = world.cluster.node(node).id()}));
  }
  world.cluster.wait(kSecond);
  world.cluster.node(2).crash(false);
  world.cluster.net->drop = nullptr;
  if (quorum_read_at(world, 3) == "stale") return "a read misses the write";
  world.cluster.node(2).start();
  world.cluster.wait(3 * kSecond);
  world.cluster.node(2).crash(false);
  return quorum_read_at(world, 3) == "found" ? "" : "the removed members still count";
}

// A switch to CP mode excludes a member, which writes after the others have reported their state.
inline std::string excluded_member_writes() {
  using enum KeyspaceRequest::Action;
  QuietCluster world(Mode::kCp, 5);
  REQUIRE(world.insist(0, QuietCluster::change(kSwitch, "", Mode::kAp)));
  world.cluster.wait(3 * kSecond);
  const int leader = world.leader(), excluded = (leader + 1) % 5;
  const auto rule_at = [&](int node) { return world.cluster.node(node).machine()->rules().own(); };
  world.cluster.net->drop = [&](int, int to, const node::PeerMessage& message) {
    return std::holds_alternative<cp::Message>(message) && to == excluded;
  };
  KeyspaceRequest to_cp = QuietCluster::change(kSwitch, "", Mode::kCp);
  to_cp.rule.without = {world.cluster.node(excluded).id()};
  REQUIRE(world.insist(leader, to_cp));
  const auto all_reported = [&] { return rule_at(leader).copies.size() == 4; };
  REQUIRE(world.cluster.within(kSecond, all_reported, 10));
  world.cluster.net->drop = [](int, int, const node::PeerMessage& message) {
    return std::holds_alternative<cp::Message>(message);
  };
  const Outcome outcome = ask_at(world, excluded, "write=quorum", kLevelPut).outcome;
  return outcome == Outcome::kOk ? "a quorum confirms a write behind the cutover" : "";
}

// A founding AP member confirms the fence, and does not learn that the switch has ended.
inline std::string fenced_founder_reads() {
  using enum KeyspaceRequest::Action;
  QuietCluster world(Mode::kAp);
  REQUIRE(world.insist(0, QuietCluster::change(kConfigure, "", Mode::kCp)));  // starts the log
  world.cluster.wait(2 * kSecond);
  const auto machine = [&](int node) { return world.cluster.node(node).machine(); };
  int leader = 0;
  while (leader < 2 && !machine(leader)->log()->raft().is_leader()) ++leader;
  const int behind = (leader + 1) % 3;
  world.cluster.net->drop = [&](int, int to, const node::PeerMessage& message) {
    const KeyspaceRule& rule = machine(leader)->rules().own();
    return std::holds_alternative<cp::Message>(message) && to == behind &&
           (rule.mode == Mode::kCp || (rule.fenced && rule.copies.size() == 3));
  };
  REQUIRE(world.insist(leader, QuietCluster::change(kSwitch, "", Mode::kCp)));
  REQUIRE(world.reaches_mode(leader, "", Mode::kCp));
  REQUIRE(world.insist(leader, kLevelPut));
  REQUIRE(machine(behind)->rules().own().fenced);
  const Outcome outcome = ask_at(world, behind, "default", kLevelGet).outcome;
  return outcome == Outcome::kFailed ? "" : "a read misses a write after the cutover";
}

inline void switch_default(QuietCluster& world, Mode mode) {
  REQUIRE(world.insist(0, QuietCluster::change(KeyspaceRequest::Action::kSwitch, "", mode)));
  for (int node = 0; node < 3; ++node) REQUIRE(world.reaches_mode(node, "", mode));
}

// A switch of the default keyspace excludes a member whose first write is not replicated.
inline std::string founding_store_has_orphan() {
  using enum KeyspaceRequest::Action;
  QuietCluster world(Mode::kAp);
  REQUIRE(world.insist(0, QuietCluster::change(kConfigure, "", Mode::kCp)));  // starts the log
  world.cluster.wait(2 * kSecond);
  world.cluster.net->drop = [](int from, int to, const node::PeerMessage&) {
    return from == 2 || to == 2;
  };
  REQUIRE(world.insist(2, kLevelPut));
  world.cluster.wait(3 * kSecond);
  KeyspaceRequest to_cp = QuietCluster::change(kSwitch, "", Mode::kCp);
  to_cp.rule.without = {world.cluster.node(2).id()};
  REQUIRE(world.insist(0, to_cp));
  REQUIRE(world.reaches_mode(0, "", Mode::kCp));
  world.cluster.net->drop = nullptr;
  world.cluster.wait(10 * kSecond);
  for (int node = 0; node < 3; ++node) {
    const Reply reply = ask_at(world, node, "default", ConflictsRequest{});
    if (!std::get<ConflictsResult>(reply.body).conflicts.empty()) return "it is reported twice";
  }
  REQUIRE(world.insist(0, QuietCluster::change(kMergeOrphans, "", Mode::kCp)));
  return world.has_key(0, kLevelPut.key) ? "" : "it is not reported";
}

// An excluded member holds the first of two increments of another node when it reports its own.
// All members restart before they evict the row. The operator merges and restores everything.
inline std::string orphans_meet_misrouted_increments() {
  using enum KeyspaceRequest::Action;
  QuietCluster world(Mode::kAp, 5);
  Cluster& cluster = world.cluster;
  const auto add = [&](int node, const char* amount) {
    REQUIRE(world.insist(node, redis_command({"incrby", "sum", amount})));
    cluster.wait(3 * kSecond);
  };
  const auto partition = [&](std::array<int, 5> side) {
    cluster.net->drop = [side](int from, int to, const node::PeerMessage&) {
      return side.at(static_cast<std::size_t>(from)) != side.at(static_cast<std::size_t>(to));
    };
  };
  REQUIRE(world.insist(0, QuietCluster::change(kConfigure, "", Mode::kCp)));  // starts the log
  cluster.wait(2 * kSecond);
  partition({0, 0, 0, 1, 2});
  add(3, "1");
  KeyspaceRequest to_cp = QuietCluster::change(kSwitch, "", Mode::kCp);
  to_cp.rule.without = {cluster.node(3).id(), cluster.node(4).id()};
  REQUIRE(world.insist(0, to_cp));
  REQUIRE(world.reaches_mode(0, "", Mode::kCp));
  partition({0, 0, 0, 1, 1});
  add(4, "10");
  partition({0, 0, 0, 0, 1});
  add(4, "100");
  // Node 4 hands the second increment to its peers, and loses its disk before it can report it.
  cluster.net->drop = [](int from, int to, const node::PeerMessage& message) {
    return (from == 4 || to == 4) && std::holds_alternative<cp::Message>(message);
  };
  cluster.wait(5 * kSecond);
  for (int node = 0; node < 4; ++node) cluster.node(node).crash(false);
  for (int node = 0; node < 4; ++node) cluster.node(node).start();
  world.replace_disk(4);
  cluster.net->drop = nullptr;
  cluster.wait(15 * kSecond);
  REQUIRE(world.insist(0, QuietCluster::change(kMergeOrphans, "", Mode::kCp)));
  const Reply merged = ask_at(world, 0, "default", RangeRequest{.range = {"sum", ""}});
  int sum = std::stoi(std::get<RangeResult>(merged.body).kvs.at(0).value);
  const Reply logged = ask_at(world, 0, "default", ConflictsRequest{});
  for (const Conflict& each : std::get<ConflictsResult>(logged.body).conflicts) {
    sum += std::stoi(each.loser_value);
  }
  return sum == 111 ? "" : "the sum is " + std::to_string(sum);
}

// A stream is created after the switch has checked its keyspace.
inline std::string stream_appears_during_switch() {
  QuietCluster world(Mode::kCp);
  SimNode& node = world.cluster.node(0);
  REQUIRE(world.insist(0, QuietCluster::change(KeyspaceRequest::Action::kCreate, "s/", Mode::kCp)));
  const auto succeeds = [](const Reply& reply) { CHECK(reply.outcome == Outcome::kOk); };
  node.submit(QuietCluster::change(KeyspaceRequest::Action::kSwitch, "s/", Mode::kAp), succeeds);
  node.submit(redis_command({"xadd", "s/events", "*", "f", "v"}), succeeds);
  world.cluster.wait(10 * kSecond);
  return world.reaches_mode(0, "s/", Mode::kCp, kSecond) ? "" : "the stream is in AP mode";
}

inline std::string quorum_requests_cross_switches() {
  std::string refusal;
  for (const Mode founded : {Mode::kCp, Mode::kAp}) {
    int open = 0;
    QuietCluster world(founded);
    const auto send = [&](int i) {
      const Request request =
          i % 2 == 0 ? request_at("quorum", kLevelPut) : request_at("quorum", kLevelGet);
      world.cluster.node(i % 3).submit(request, [&](const Reply& reply) {
        --open;
        if (reply.outcome != Outcome::kOk) refusal = "not ok: " + reply.detail;
      });
    };
    for (const Mode mode : {Mode::kCp, Mode::kAp}) {
      if (mode == Mode::kCp && founded == mode) continue;
      for (int i = 0; i < 600; ++i, ++open) {
        world.cluster.world.after(3 * kMillisecond * i, [&, i] { send(i); });
      }
      switch_default(world, mode);
      world.cluster.wait(3 * kSecond);
      CHECK(open == 0);
    }
  }
  return refusal;
}

inline std::string quorum_needs_rebuilt_peer() {
  QuietCluster world(Mode::kAp);
  REQUIRE(ask_at(world, 2, "all", kLevelPut).outcome == Outcome::kOk);
  world.cluster.node(0).crash(true);
  world.replace_disk(1);
  world.cluster.wait(5 * kSecond);
  const Micros start = world.cluster.world.now();
  if (!ask_at(world, 2, "quorum", kLevelGet).detail.contains("a rebuilt replica") ||
      ask_at(world, 2, "quorum", kLevelPut).outcome != Outcome::kFailed ||
      world.cluster.world.now() - start >= 100 * kMillisecond) {
    return "the requests do not fail at once";
  }
  world.cluster.node(0).start();
  world.cluster.wait(5 * kSecond);
  world.cluster.node(0).crash(true);
  world.cluster.wait(2 * kSecond);
  return ask_at(world, 2, "quorum", kLevelPut).outcome == Outcome::kOk ? "" : "no recovery";
}

// One of two holders loses the store of a keyspace, and keeps the rest of its disk.
inline std::string holder_loses_store() {
  QuietCluster world(Mode::kCp);
  REQUIRE(world.insist(0, QuietCluster::change(KeyspaceRequest::Action::kCreate, "a", Mode::kAp)));
  world.cluster.wait(3 * kSecond);
  world.cluster.node(2).crash(false);
  const Reply written = ask_at(world, 0, "quorum", kLevelPut);
  REQUIRE(written.outcome == Outcome::kOk);
  for (const int node : {0, 1}) world.cluster.node(node).crash(false);
  world.cluster.node(1).stores().delete_store(ap_group(written.epoch));
  for (const int node : {1, 2}) world.cluster.node(node).start();
  world.cluster.wait(5 * kSecond);
  return quorum_read_at(world, 2) == "stale" ? "a read misses the write" : "";
}

// The leader receives only read requests. It steps down before its followers notice.
inline std::string leader_refuses_reads() {
  constexpr int kReads = 30;
  int refusals = 0;
  QuietCluster world(Mode::kCp);
  const int leader = world.leader();
  world.cluster.net->drop = [&](int, int to, const node::PeerMessage& message) {
    const auto* raft = std::get_if<cp::Message>(&message);
    if (raft == nullptr) return false;
    const auto* reply = std::get_if<cp::ReadReply>(&raft->body);
    refusals += reply != nullptr && reply->refused ? 1 : 0;
    return to == leader && !std::holds_alternative<cp::ReadRequest>(raft->body);
  };
  for (int i = 0; i < kReads; ++i) {
    world.cluster.node((leader + 1) % 3).submit(kLevelGet, [](const Reply&) {});
    world.cluster.wait(100 * kMillisecond);
  }
  REQUIRE(refusals > 0);
  return refusals <= 2 * kReads ? "" : std::to_string(refusals) + " refused requests";
}

// A leader is isolated with a write that waits for its decision, as a blocking pop does.
inline std::string isolated_write_is_decided(bool replicated) {
  std::optional<Outcome> outcome;
  QuietCluster world(Mode::kCp);
  const int leader = world.leader();
  REQUIRE(leader >= 0);
  const Micros silent_from = world.cluster.world.now() + (replicated ? 20 * kMillisecond : 0);
  world.cluster.net->drop = [&](int from, int to, const node::PeerMessage&) {
    return to == leader || (from == leader && world.cluster.world.now() >= silent_from);
  };
  Request put = request_of(kLevelPut);
  put.timeout = kUntilDecided;
  world.cluster.node(leader).submit(put, [&](const Reply& reply) { outcome = reply.outcome; });
  world.cluster.wait(10 * kSecond);
  world.cluster.net->drop = nullptr;
  world.cluster.wait(3 * kSecond);
  if (outcome != (replicated ? Outcome::kOk : Outcome::kFailed)) return "the outcome is wrong";
  return world.has_key(leader, "a") == replicated ? "" : "the outcome contradicts the data";
}

// An isolated member misses a switch to AP mode and its own removal, and then learns of both.
inline std::string removed_member_opens_keyspace(Mode mode) {
  using enum KeyspaceRequest::Action;
  std::string violation;
  QuietCluster world(mode);
  REQUIRE(world.insist(0, QuietCluster::change(kCreate, "k/", Mode::kCp)));
  REQUIRE(world.reaches_mode(0, "k/", Mode::kCp));
  REQUIRE(world.insist(0, PutRequest{.key = "k/a", .value = "v"}));
  world.cluster.wait(2 * kSecond);
  const int leader = world.leader(), victim = (leader + 1) % 3;
  REQUIRE(leader >= 0);
  SimNode& node = world.cluster.node(victim);
  world.cluster.net->drop = [victim](int from, int to, const node::PeerMessage&) {
    return from == victim || to == victim;
  };
  REQUIRE(world.insist(leader, QuietCluster::change(kSwitch, "k/", Mode::kAp)));
  REQUIRE(world.reaches_mode(leader, "k/", Mode::kAp));
  REQUIRE(world.insist(leader, MemberChangeRequest{.action = MemberChangeRequest::Action::kRemove,
                                                   .member = node.id()}));
  world.cluster.wait(200 * kMillisecond);
  world.cluster.net->drop = nullptr;
  for (int i = 0; i < 1000 && node.running(); ++i) {
    node.submit(request_at("quorum", RangeRequest{.range = {"k/a", ""}}), [&](const Reply& reply) {
      const auto* range = std::get_if<RangeResult>(&reply.body);
      if (range != nullptr && range->count == 0) violation = "an empty replica answers alone";
    });
    world.cluster.wait(kMillisecond);
  }
  return violation;
}

}  // namespace capstan::sim
