#include "node/machine/group_table.h"

#include <doctest/doctest.h>

#include <map>

#include "ap/engine/engine.h"
#include "core/storage/memory_base.h"
#include "cp/engine/engine.h"
#include "sim/memory_store.h"

namespace capstan::node {
namespace {

// The groups of an AP cluster's node whose one peer never answers.
struct ThreeGroups : PeerSender {
  ThreeGroups() {
    table.peer_connected(peer);
    for (const GroupId id : {GroupId{1}, kRaftGroup, GroupId{5}}) {
      EngineConfig config;
      config.self = {1};
      config.members = {{config.self, "n1"}, {peer, "n2"}};
      auto store =
          std::make_unique<BorrowedStore>(config, *stores[id].base, *stores[id].disk, Recovered{});
      store->node = {100 + id.value};
      table.start(id, config, std::move(store));
    }
  }

  void send(MemberId, PeerMessage message) override {
    const auto* gossip = std::get_if<ap::Message>(&message);
    senders.insert(gossip != nullptr ? ap_group(gossip->epoch) : kRaftGroup);
  }

  void run(Micros duration) {
    for (const Micros end = now + duration; now < end; now += kTick) {
      table.begin_turn({.monotonic = now, .wall = now});
      for (auto& [id, memory] : stores) memory.disk->work();
      table.tick();
      table.end_turn(Mode::kCp);
      table.end_turn(Mode::kAp);
    }
  }

  const MemberId peer{2};
  Micros now = kSecond;
  std::set<GroupId> senders;
  std::map<GroupId, sim::MemoryStore> stores;
  GroupTable table{*this, {}};
};

TEST_CASE_FIXTURE(ThreeGroups, "group table: every engine runs with the identity of its store") {
  CHECK(table.default_group().id == GroupId{1});
  CHECK(table.find(GroupId{5})->ap()->fingerprint().actor.node == NodeId{105});
  CHECK(table.find(kRaftGroup)->cp()->raft().connected(peer));
  CHECK(table.find(kRaftGroup)->ap() == nullptr);
  run(kSecond);
  CHECK(senders == std::set<GroupId>{kRaftGroup, GroupId{1}, GroupId{5}});
}

TEST_CASE_FIXTURE(ThreeGroups, "group table: one peer can rebuild an AP replica but not a voter") {
  CHECK(table.find(GroupId{5})->replicated());
  CHECK_FALSE(table.find(kRaftGroup)->replicated());
}

TEST_CASE_FIXTURE(ThreeGroups, "group table: groups of both modes report their members") {
  for (const ReplicationGroup& group : table.all()) {
    CHECK(group.members().size() == 2);
    CHECK(group.member(peer).has_value());
    CHECK_FALSE(group.member(MemberId{3}).has_value());
    CHECK_FALSE(group.is_leaving(peer));
    CHECK_FALSE(group.was_removed(peer));
  }
}

TEST_CASE_FIXTURE(ThreeGroups, "group table: it supplies the rules and the time of the turn") {
  CHECK(&table.rules() == &table.log()->keyspaces().rules());
  CHECK(table.rule(Epoch{1}) == &table.rules().own());
  CHECK(table.rule(Epoch{5}) == nullptr);
  run(kTick);
  CHECK(table.now().monotonic == kSecond);
}

TEST_CASE_FIXTURE(ThreeGroups, "group table: only a retired group is erased") {
  table.erase(GroupId{5});
  CHECK(table.find(GroupId{5}) != nullptr);
  table.retire(GroupId{5});
  CHECK(table.find(GroupId{5}) == nullptr);
  CHECK(table.all().size() == 3);
  table.erase(GroupId{5});
  CHECK(table.all().size() == 2);
}

TEST_CASE_FIXTURE(ThreeGroups, "group table: an AP message with the CP group's ID is dropped") {
  ap::Message message;
  message.epoch = creation_epoch(kRaftGroup);
  senders.clear();
  table.receive(peer, message);
  CHECK(senders.empty());
}

TEST_CASE_FIXTURE(ThreeGroups, "group table: a stop completes once, after all engines") {
  run(kSecond);
  int stops = 0;
  table.stop([&] { ++stops; });
  CHECK(stops == 0);
  run(3 * kSecond);
  CHECK(stops == 1);
}

}  // namespace
}  // namespace capstan::node
