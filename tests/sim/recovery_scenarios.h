// Recoveries that random schedules reach too rarely. Each scenario returns its violation, or "".
#pragma once

#include <doctest/doctest.h>

#include <string>

#include "node/machine/version_recorder.h"
#include "tests/sim/quiet_cluster.h"

namespace capstan::sim {

// The unsynced write of n2 replaces an acknowledged one on n1. n2 loses power, and n1 is corrupted.
inline std::string peer_loses_replacing_write() {
  QuietCluster world(Mode::kAp, 2);
  SimNode &corrupted = world.cluster.node(0), &peer = world.cluster.node(1);
  peer.disk()->stall(world.cluster.world.now() + QuietCluster::kPatience);
  REQUIRE(world.insist(0, PutRequest{.key = "k", .value = "acknowledged"}));
  world.cluster.wait(20 * kMillisecond);
  peer.submit(PutRequest{.key = "k", .value = "unsynced"}, [](const Reply&) {});
  world.cluster.wait(100 * kMillisecond);
  peer.crash(true);
  world.cluster.wait(2 * kSecond);
  corrupted.crash(false);
  REQUIRE(corrupted.damage_base(0));
  corrupted.start();
  peer.start();
  world.cluster.wait(5 * kSecond);
  return world.has_key(0, "k") && world.has_key(1, "k") ? "" : "an acknowledged key is gone";
}

// A member loses two disks in turn. One peer hears of the second only after it has met the third.
inline std::string hello_of_lost_disk_is_late() {
  QuietCluster world(Mode::kCp);
  REQUIRE(world.leader() >= 0);
  const int replaced = (world.leader() + 1) % 3, peer = (replaced + 1) % 3;
  cp::Message late;
  world.cluster.net->drop = [&](int from, int to, const node::PeerMessage& message) {
    const auto* raft = std::get_if<cp::Message>(&message);
    if (from != replaced || to != peer || raft == nullptr) return false;
    if (std::holds_alternative<cp::Hello>(raft->body)) late = *raft;
    return true;
  };
  for (int disk = 0; disk < 2; ++disk) {
    world.replace_disk(replaced);
    world.cluster.wait(2 * kSecond);
    world.cluster.net->drop = nullptr;
  }
  REQUIRE(world.becomes_ready(replaced));
  const Actor before = world.log(replaced)->raft().hard_state().life;
  world.cluster.node(peer).deliver(replaced, late);
  world.cluster.wait(kSecond);
  return world.log(replaced)->raft().hard_state().life == before ? "" : "an intact member recovers";
}

inline std::string all_backends_are_corrupted() {
  QuietCluster world(Mode::kAp, 2);
  REQUIRE(world.insist(0, PutRequest{.key = "k", .value = "v"}));
  world.cluster.wait(5 * kSecond);
  for (const auto& node : world.cluster.nodes) node->crash(false);
  for (const auto& node : world.cluster.nodes) {
    REQUIRE(node->damage_base(0));
    node->start();
  }
  // The lifecycle oracle knows of no fault, so it ends the run at the alarm.
  world.cluster.wait(10 * kSecond);
  return world.cluster.world.oracle() == "no false alarm" ? "" : "no node raises the alarm";
}

struct MovedRows {
  Mode mode = Mode::kCp;   // of the new keyspace
  std::string outer = {};  // the AP keyspace that the keys leave
  Micros delay = 0;        // from the cutover to the corruption
  Micros election = 0;     // the time after the restart without a Raft leader
  int removes = 0;         // the first or the second follower, during that time
};

// Every backend of an AP store is corrupted after the leader has moved some keys to a new keyspace.
inline std::string moved_rows_are_salvaged(const MovedRows& plan) {
  QuietCluster world(Mode::kAp);
  using enum KeyspaceRequest::Action;
  REQUIRE(world.insist(0, QuietCluster::change(kCreate, "first/", Mode::kCp)));
  if (!plan.outer.empty()) {
    REQUIRE(world.insist(0, QuietCluster::change(kCreate, plan.outer, Mode::kAp)));
    REQUIRE(world.reaches_mode(0, plan.outer, Mode::kAp));
  }
  world.cluster.wait(3 * kSecond);
  const std::string moved = plan.outer + "moved/";
  for (const std::string& prefix : {moved, plan.outer + "stays/"}) {
    REQUIRE(world.insist(0, redis_command({"set", prefix + "string", "v", "px", "1000000"})));
    REQUIRE(world.insist(1, redis_command({"hset", prefix + "hash", "field", "v"})));
    REQUIRE(world.insist(2, redis_command({"incrby", prefix + "counter", "5"})));
  }
  SimNode& leader = world.cluster.node(world.leader());
  const int stays = world.leader();
  SimNode& follower = world.cluster.node((stays + plan.removes) % 3);
  leader.submit(QuietCluster::change(kCreate, moved, plan.mode), [](const Reply&) {});
  const auto has_moved = [&] {
    const KeyspaceRule* rule = leader.machine()->rules().find(moved);
    return rule != nullptr && rule->mode == Mode::kCp;  // AP keys pass through the log too
  };
  REQUIRE(world.cluster.within(QuietCluster::kPatience, has_moved, 10));
  const Epoch store = leader.machine()->rules().find(plan.outer)->epoch;
  world.cluster.wait(plan.delay);
  for (const auto& node : world.cluster.nodes) node->crash(false);
  world.cluster.net->drop = [](int, int, const node::PeerMessage& message) {
    const auto* raft = std::get_if<cp::Message>(&message);
    return raft != nullptr && !std::holds_alternative<cp::Hello>(raft->body);
  };
  for (const auto& node : world.cluster.nodes) {
    if (plan.outer.empty()) {
      REQUIRE(node->damage_base(0));
    } else {
      node->stores().corrupt_backend(ap_group(store));
    }
    node->start();
  }
  if (plan.removes != 0) {
    world.cluster.wait(3 * kSecond);
    leader.submit(MemberChangeRequest{MemberChangeRequest::Action::kRemove, follower.id()},
                  [](const Reply&) {});
  }
  world.cluster.wait(plan.election);
  world.cluster.net->drop = nullptr;
  world.cluster.wait(10 * kSecond);
  REQUIRE(world.cluster.world.oracle() == "");
  REQUIRE(follower.running() == (plan.removes == 0));
  for (const char* key : {"moved/string", "moved/counter", "stays/string", "stays/counter"}) {
    REQUIRE(world.has_key(stays, plan.outer + key));
  }
  Request request = request_of(ConflictsRequest{}, kRootUser);
  request.epoch = store;
  std::optional<Reply> log;
  leader.submit(std::move(request), [&](const Reply& reply) { log = reply; });
  REQUIRE(world.cluster.within(QuietCluster::kPatience, [&] { return log.has_value(); }));
  std::string listed;
  for (const Conflict& entry : std::get<ConflictsResult>(log->body).conflicts) {
    listed += entry.key + " has lost to " + entry.winner_value + "; ";
  }
  return listed;
}

// All members report equal replicas behind a fence. The leader then fails, and the others restart
// with corrupted stores, whose salvage waits for it. `store` is the AP keyspace that holds
// `prefix`.
inline std::string fence_meets_rebuilding_leader(const std::string& store,
                                                 const std::string& prefix) {
  QuietCluster world(Mode::kAp);
  using enum KeyspaceRequest::Action;
  REQUIRE(world.insist(0, QuietCluster::change(kCreate, "outer/", Mode::kAp)));
  REQUIRE(world.reaches_mode(0, "outer/", Mode::kAp));
  const std::string key = prefix + "k";
  REQUIRE(world.insist(0, PutRequest{.key = key, .value = "v"}));
  world.cluster.wait(3 * kSecond);
  const int failed = world.leader();
  SimNode& leader = world.cluster.node(failed);
  const Epoch epoch = leader.machine()->rules().find(store)->epoch;
  const auto is_fenced = [&](int node) {
    const KeyspaceRule* rule = world.cluster.node(node).machine()->rules().find(prefix);
    return rule != nullptr && rule->fenced;
  };
  const auto copies_agree = [&] {
    return is_fenced(failed) && cp::copies_agree(*leader.machine()->rules().find(prefix),
                                                 world.log(failed)->raft().config().holders());
  };
  world.cluster.net->drop = [&](int from, int, const node::PeerMessage&) {
    return from == failed && copies_agree();
  };
  leader.submit(QuietCluster::change(prefix == store ? kSwitch : kCreate, prefix, Mode::kCp),
                [](const Reply&) {});
  REQUIRE(world.cluster.within(QuietCluster::kPatience, copies_agree, 10));
  world.cluster.net->drop = nullptr;
  leader.crash(true);
  const int first = (failed + 1) % 3, second = (failed + 2) % 3;
  for (const int index : {first, second}) {
    SimNode& node = world.cluster.node(index);
    node.crash(false);
    if (store.empty()) {
      REQUIRE(node.damage_base(0));
    } else {
      node.stores().corrupt_backend(ap_group(epoch));
    }
    node.start();
  }
  REQUIRE(world.cluster.within(kSecond, [&] { return is_fenced(first) && is_fenced(second); }));
  if (!world.cluster.within(5 * kSecond, [&] { return !is_fenced(first) && !is_fenced(second); })) {
    return "the fence stays";
  }
  leader.start();
  world.cluster.wait(10 * kSecond);
  REQUIRE(world.cluster.world.oracle() == "");
  return world.has_key(first, key) ? "" : "a key is lost";
}

// The Raft group is created without a leaving member, which has yet to restore a salvaged write.
inline std::string leaving_member_salvages(ClusterVersion version) {
  constexpr int kLeaver = 2;
  Options options;
  options.upgrade = version < ClusterVersion::kNewest;
  options.old_version = version;
  QuietCluster world(Mode::kAp, 3, options);
  SimNode& node = world.cluster.node(kLeaver);
  world.set_links(kLeaver, &Network::block);
  REQUIRE(world.insist(kLeaver, PutRequest{.key = "a", .value = "v"}));
  world.cluster.wait(kSecond);
  node.crash(false);
  REQUIRE(node.damage_base(0));
  world.cluster.net->unblock(0, kLeaver);
  world.cluster.net->unblock(kLeaver, 0);
  node.start();
  world.cluster.wait(kSecond);
  for (const RequestBody& request :
       {RequestBody(MemberChangeRequest{MemberChangeRequest::Action::kRemove, node.id()}),
        RequestBody(QuietCluster::change(KeyspaceRequest::Action::kCreate, "k/", Mode::kCp))}) {
    world.cluster.node(0).submit(request, [](const Reply&) {});
    world.cluster.wait(3 * kSecond);
  }
  REQUIRE(node.machine()->versions().active == version);
  world.cluster.net->unblock(1, kLeaver);
  world.cluster.net->unblock(kLeaver, 1);
  if (!world.cluster.within(10 * kSecond, [&] { return !node.running(); })) return "it stays";
  return world.has_key(0, "a") ? "" : "its write is lost";
}

inline std::string cluster_version_is_stored_late() {
  node::VersionRecorder recorder;
  Identity stored;
  for (Micros now = 0; now < 60 * kSecond; now += kTick) {
    recorder.update(stored, ClusterVersion::kNewest, now, [&](const Identity& newer) -> Status {
      if (now < kSecond) return fail(ErrorCode::kNoSpace, "the disk is full");
      stored = newer;
      return {};
    });
  }
  return stored.cluster_version == ClusterVersion::kNewest ? "" : "the version is never stored";
}

// An old copy and a lagging member are a majority, and the Hellos to the old copy are lost.
inline std::string old_copy_misses_hellos() {
  QuietCluster world(Mode::kCp);
  const int leader = world.leader(), victim = (leader + 1) % 3, lagging = (leader + 2) % 3;
  REQUIRE(leader >= 0);
  SimNode& node = world.cluster.node(victim);
  const auto copy = node.back_up();
  node.crash(false);
  node.start();
  world.cluster.wait(2 * kSecond);
  world.set_links(lagging, &Network::block);
  REQUIRE(world.insist(leader, PutRequest{.key = "k", .value = "v"}));
  world.set_links(leader, &Network::block);
  world.set_links(lagging, &Network::unblock);
  node.crash(false);
  node.restore(copy);
  world.cluster.net->drop = [=](int from, int to, const node::PeerMessage& message) {
    const auto* raft = std::get_if<cp::Message>(&message);
    return from == leader ||
           (to == victim && raft != nullptr && std::holds_alternative<cp::Hello>(raft->body));
  };
  node.start();
  const bool elects = world.cluster.within(5 * kSecond, [&] {
    return world.log(victim)->raft().is_leader() || world.log(lagging)->raft().is_leader();
  });
  return elects ? "a leader lacks a committed write" : "";
}

// A follower with a stalled WAL applies a change of users. One sync fails, and then its power.
inline std::string users_are_saved_after_sync_error() {
  using enum AuthRequest::Action;
  Options options;
  options.auth = true;
  QuietCluster world(Mode::kCp, 3, options);
  const int leader = world.leader();
  REQUIRE(leader >= 0);
  REQUIRE(world.insist(leader, AuthRequest{.action = kAddUser, .user = "root"}));
  REQUIRE(world.insist(leader, AuthRequest{.action = kGrantRole, .user = "root", .role = "root"}));
  world.cluster.wait(kSecond);
  SimNode& follower = world.cluster.node((leader + 1) % 3);
  follower.disk()->stall(world.cluster.world.now() + 3 * kSecond);
  follower.fail_next_sync();
  REQUIRE(world.insist(leader,
                       AuthRequest{.action = kEnable, .secret = std::string(kAuthKeyBytes, 'k')}));
  REQUIRE(world.cluster.within(kSecond,
                               [&] { return follower.machine()->access().rules().enabled(); }));
  follower.crash(true);
  follower.start();
  return follower.machine()->access().rules().enabled() ? "" : "the node requires no login";
}

// A node enforces a login that it cannot store. It then restarts without its peers.
inline std::string unsaved_users_are_fetched_again(Mode mode) {
  using enum AuthRequest::Action;
  using enum test::FaultFs::Op;
  Options options;
  options.auth = true;
  QuietCluster world(mode, 3, options);
  const int first = mode == Mode::kCp ? world.leader() : 0, second = (first + 1) % 3;
  REQUIRE(world.insist(first, AuthRequest{.action = kAddUser, .user = "root"}));
  REQUIRE(world.insist(first, AuthRequest{.action = kGrantRole, .user = "root", .role = "root"}));
  world.cluster.wait(kSecond);
  SimNode& full = world.cluster.node(second);
  full.disk()->stall(world.cluster.world.now() + 3 * kSecond);
  // The sync of this write stalls, so no later record reaches the WAL file.
  REQUIRE(world.insist(first, PutRequest{.key = "k", .value = "v"}));
  world.cluster.wait(50 * kMillisecond);
  full.set_disk_hook([](const test::FaultFs::Call& call) -> std::optional<Error> {
    if (call.op != kWrite || !call.path.contains(node::kAccessFile)) return {};
    return Error{ErrorCode::kNoSpace, "write: No space left on device (injected)"};
  });
  const auto requires_login = [&] { return full.machine()->access().rules().enabled(); };
  const auto serves = [&] { return !full.machine()->access().local_refusal({mode, true}, {}); };
  REQUIRE(world.insist(first,
                       AuthRequest{.action = kEnable, .secret = std::string(kAuthKeyBytes, 'k')}));
  REQUIRE(world.cluster.within(kSecond, requires_login));
  world.set_links(second, &Network::block);
  for (int restarts = 0; restarts < 2; ++restarts) {
    full.crash(true);
    full.set_disk_hook(nullptr);
    full.start();
    if (serves() && !requires_login()) return "the node requires no login";
    world.cluster.wait(4 * kSecond);
  }
  world.set_links(second, &Network::unblock);
  return world.cluster.within(10 * kSecond, serves) && requires_login()
             ? ""
             : "the node lacks the users";
}

// A rebuilt node cannot record that at first. It later restarts without its peers.
inline std::string rebuild_is_recorded_after_sync_errors() {
  QuietCluster world(Mode::kAp);
  REQUIRE(world.insist(0, PutRequest{.key = "k", .value = "v"}));
  SimNode& rebuilt = world.cluster.node(2);
  world.replace_disk(2);
  int failures = 0;
  rebuilt.set_disk_hook([&](const test::FaultFs::Call& call) -> std::optional<Error> {
    if (call.op != test::FaultFs::Op::kSync || !call.path.contains(node::kLifecycleFile)) return {};
    ++failures;
    return Error{ErrorCode::kIo, "fdatasync: Input/output error (injected)"};
  });
  REQUIRE(world.becomes_ready(2));
  REQUIRE(failures > 0);
  rebuilt.set_disk_hook(nullptr);
  world.cluster.wait(300 * kMillisecond);
  rebuilt.crash(false);
  world.set_links(2, &Network::block);
  rebuilt.start();
  return world.becomes_ready(2) ? "" : "the node is rebuilding again";
}

}  // namespace capstan::sim
