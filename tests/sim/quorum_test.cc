// Each level waits for the writes that it promises, while one member misses them.
#include <doctest/doctest.h>

#include <set>
#include <string>
#include <variant>

#include "tests/sim/level_scenarios.h"
#include "tests/sim/restore_source.h"

namespace capstan::sim {
namespace {

void withhold_ap_writes(QuietCluster& world, const std::set<int>& from_nodes) {
  world.cluster.net->drop = [from_nodes](int, int to, const node::PeerMessage& message) {
    return from_nodes.contains(to) && QuietCluster::carries_ap_writes(message);
  };
}

TEST_CASE("quorums: a write is confirmed only by the replicas that hold it") {
  QuietCluster world(Mode::kAp);
  withhold_ap_writes(world, {2});
  CHECK(ask_at(world, 0, "write=quorum", kLevelPut).outcome == Outcome::kOk);
  CHECK(ask_at(world, 0, "write=all", kLevelPut).outcome == Outcome::kUnknown);
  withhold_ap_writes(world, {1, 2});
  CHECK(ask_at(world, 0, "write=quorum", kLevelPut).outcome == Outcome::kUnknown);
}

TEST_CASE("quorums: a read does not use the votes of an earlier read") {
  QuietCluster world(Mode::kAp);
  REQUIRE(ask_at(world, 2, "quorum", kLevelGet).outcome == Outcome::kOk);
  withhold_ap_writes(world, {2});
  REQUIRE(ask_at(world, 0, "quorum", kLevelPut).outcome == Outcome::kOk);
  CHECK(quorum_read_at(world, 2) == "refused");
}

TEST_CASE("quorums: a read at all needs the write of a single member") {
  QuietCluster world(Mode::kAp);
  withhold_ap_writes(world, {1, 2});
  REQUIRE(world.insist(0, kLevelPut));
  CHECK(ask_at(world, 2, "all", kLevelGet).outcome == Outcome::kFailed);
}

TEST_CASE("quorums: a replica from a backup does not vote for the writes of its old disk") {
  Options options;
  options.restored = true;
  QuietCluster world(Mode::kAp, 3, options);
  Cluster& cluster = world.cluster;
  const RestoreSource backup(cluster.options, cluster.nodes);
  cluster.node(2).crash(false);
  REQUIRE(ask_at(world, 0, "quorum", kLevelPut).outcome == Outcome::kOk);
  for (const int holder : {0, 1}) cluster.node(holder).crash(false);
  backup.restore(cluster.node(1), cluster.world.rng.disk);
  for (const int node : {1, 2}) cluster.node(node).start();
  cluster.wait(5 * kSecond);
  CHECK(quorum_read_at(world, 2) == "refused");
  cluster.node(0).start();
  cluster.wait(5 * kSecond);
  CHECK(quorum_read_at(world, 2) == "found");
}

TEST_CASE("sessions: a node that lacks the write of a token refuses the read") {
  for (const Mode mode : {Mode::kCp, Mode::kAp}) {
    CAPTURE(to_text(mode));
    QuietCluster world(mode);
    const int writer = mode == Mode::kCp ? world.leader() : 0, reader = (writer + 1) % 3;
    world.set_links(reader, &Network::block);
    Request write = request_at("session", kLevelPut);
    write.wants_token = true;
    const Reply written = reply_to(world, writer, write);
    REQUIRE(written.session);
    Request read = request_at("session", kLevelGet);
    read.after = *written.session;
    CHECK(reply_to(world, reader, read).reason == Reason::kStale);
    world.set_links(reader, &Network::unblock);
    world.cluster.wait(5 * kSecond);
    CHECK(std::get<RangeResult>(reply_to(world, reader, read).body).count == 1);
  }
}

}  // namespace
}  // namespace capstan::sim
