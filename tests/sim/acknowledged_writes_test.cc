// Acknowledged writes outlast batches, removals, new keyspaces and backups.
#include <doctest/doctest.h>

#include <memory>
#include <string>
#include <variant>
#include <vector>

#include "node/machine/backup_format.h"
#include "node/machine/misrouted_writes.h"
#include "tests/sim/ap_scenarios.h"
#include "tests/sim/level_scenarios.h"

namespace capstan::sim {
namespace {

void create_keyspace_k(QuietCluster& world, Mode mode) {
  REQUIRE(world.insist(0, QuietCluster::change(KeyspaceRequest::Action::kCreate, "k/", mode)));
  for (int node = 0; node < 3; ++node) REQUIRE(world.reaches_mode(node, "k/", mode));
  world.cluster.wait(2 * kSecond);
}

// A node with an odd number runs each GET and SET as a batch.
TEST_CASE("batches: an AP write is acknowledged after its sync") {
  QuietCluster world(Mode::kAp, 2, SlowMerge::slow_disks());
  const Micros start = world.cluster.world.now();
  REQUIRE(world.insist(1, kLevelPut));
  CHECK(world.cluster.world.now() - start >= world.cluster.options.sync_min);
}

TEST_CASE("batches: a read during a merge sees the whole sync") {
  SlowMerge world;
  for (int number = 0; number < SlowMerge::kDeleted; ++number) {
    CHECK_FALSE(world.has_key(1, SlowMerge::key(number)));
  }
}

TEST_CASE("removal: a member stays until its peers have the writes of its keyspaces") {
  QuietCluster world(Mode::kCp);
  create_keyspace_k(world, Mode::kAp);
  const int leader = world.leader(), leaving = (leader + 1) % 3;
  world.cluster.net->drop = [](int, int, const node::PeerMessage& message) {
    return QuietCluster::carries_ap_writes(message);
  };
  REQUIRE(world.insist(leaving, PutRequest{.key = "k/a", .value = "v"}));
  world.cluster.node(leader).submit(
      MemberChangeRequest{.action = MemberChangeRequest::Action::kRemove,
                          .member = world.cluster.node(leaving).id()},
      [](const Reply&) {});
  world.cluster.wait(5 * kSecond);
  world.cluster.net->drop = nullptr;
  CHECK(world.cluster.within(QuietCluster::kPatience,
                             [&] { return !world.cluster.node(leaving).running(); }));
  CHECK(world.has_key(leader, "k/a"));
}

TEST_CASE("keyspaces: a request that was applied in CP mode is not repeated in AP mode") {
  QuietCluster world(Mode::kCp);
  create_keyspace_k(world, Mode::kCp);
  Request increment = request_of(redis_command({"incr", "k/n"}));
  increment.request_id = "once";
  REQUIRE(reply_to(world, 0, increment).outcome == Outcome::kOk);
  REQUIRE(world.insist(0, QuietCluster::change(KeyspaceRequest::Action::kSwitch, "k/", Mode::kAp)));
  REQUIRE(world.reaches_mode(0, "k/", Mode::kAp));
  world.cluster.wait(2 * kSecond);
  reply_to(world, 0, increment);
  const Reply read = ask_at(world, 0, "default", RangeRequest{.range = {"k/n", ""}});
  CHECK(std::get<RangeResult>(read.body).kvs.at(0).value == "1");
}

TEST_CASE("keyspaces: keys stay in their store while a new keyspace waits for a member") {
  QuietCluster world(Mode::kAp);
  create_keyspace_k(world, Mode::kCp);
  const int leader = world.leader(), slow = (leader + 1) % 3;
  REQUIRE(world.insist(leader, PutRequest{.key = "new/a", .value = "v"}));
  world.cluster.wait(kSecond);
  world.cluster.net->drop = [&](int, int to, const node::PeerMessage& message) {
    return to == slow && std::holds_alternative<cp::Message>(message);
  };
  REQUIRE(world.insist(leader,
                       QuietCluster::change(KeyspaceRequest::Action::kCreate, "new/", Mode::kCp)));
  world.cluster.wait(5 * kSecond);
  world.cluster.net->drop = nullptr;
  world.cluster.wait(5 * kSecond);
  CHECK(world.has_key(leader, "new/a"));
  const Reply conflicts = ask_at(world, leader, "default", ConflictsRequest{});
  CHECK(std::get<ConflictsResult>(conflicts.body).conflicts.empty());
}

TEST_CASE("keyspaces: a suspended job defers the search for moved rows within its tick") {
  QuietCluster world(Mode::kAp);
  create_keyspace_k(world, Mode::kCp);
  std::vector<std::string> command{"sadd", "set"};
  for (int member = 0; member < 100; ++member) command.push_back(std::to_string(member));
  std::vector<bool> has_stepped;
  world.cluster.node(0).post([&](node::Machine& machine) {
    ap::Engine& store = *machine.groups().default_group().ap();
    node::MisroutedWrites writes(*machine.groups().find(kRaftGroup)->cp(), store, "", {});
    store.set_first_slice(1);
    store.submit(request_of(redis_command(command)), [](const Reply&) {});
    REQUIRE(store.busy());
    has_stepped.push_back(writes.advance(1, 0));
    finish_ap_jobs(machine);
    has_stepped.push_back(writes.advance(1, 0));
  });
  world.cluster.wait(kSecond);
  CHECK(has_stepped == std::vector{false, true});
}

TEST_CASE("backup: it has the keys of a keyspace, and warns of an unreachable member") {
  QuietCluster world(Mode::kCp);
  create_keyspace_k(world, Mode::kAp);
  const int leader = world.leader();
  REQUIRE(world.insist(leader, PutRequest{.key = "k/a", .value = "v"}));
  world.cluster.node((leader + 1) % 3).crash(false);
  world.cluster.wait(5 * kSecond);
  bool ready = false, has_key = false;
  std::unique_ptr<BackupStream> stream;
  world.cluster.node(leader).post(
      [&](node::Machine& machine) { stream = machine.backup(kRootUser, [&] { ready = true; }); });
  REQUIRE(world.cluster.within(QuietCluster::kPatience, [&] { return ready; }));
  node::BackupDecoder decoder([&](GroupId store, const Change& row) {
    has_key = has_key || (store != kRaftGroup && row.key.contains("k/a"));
    return Status();
  });
  while (!decoder.complete()) REQUIRE(decoder.feed(stream->next().value().value().bytes));
  CHECK(has_key);
  CHECK(decoder.manifest().value().warnings.size() == 1);
}

TEST_CASE("lifecycle: a corrupted record does not end the rebuild of an empty replica") {
  QuietCluster world(Mode::kAp);
  REQUIRE(world.insist(0, kLevelPut));
  world.cluster.wait(kSecond);
  world.set_links(2, &Network::block);
  world.replace_disk(2);
  world.cluster.wait(2 * kSecond);
  SimNode& node = world.cluster.node(2);
  node.crash(false);
  node.damage_lifecycle_record();
  node.start();
  CHECK_FALSE(world.becomes_ready(2));
  world.set_links(2, &Network::unblock);
  CHECK(world.becomes_ready(2));
  CHECK(world.has_key(2, kLevelPut.key));
}

}  // namespace
}  // namespace capstan::sim
