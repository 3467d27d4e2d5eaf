#include "node/machine/lifecycle.h"

#include <doctest/doctest.h>

#include <deque>

#include "core/util/limits.h"

namespace capstan::node {
namespace {

constexpr Epoch kOnlyStore{1};
const VersionVector kAllWrites{{Actor{{77}, 1}, Sequence{1000}}};

// A lifecycle with one store. The test sets what the store holds.
struct LifecycleNode {
  LifecycleNode(Mode mode, std::uint64_t member, std::uint64_t disk_number, LifecycleRecord record,
                std::uint64_t listed)
      : id{member},
        disk{disk_number},
        lifecycle({.mode = mode,
                   .self = id,
                   .name = "n" + std::to_string(member),
                   .disk = disk,
                   .run = ++runs},
                  std::move(record)) {
    for (std::uint64_t i = 1; i <= listed; ++i) members.present.push_back({{i}});
    lifecycle.set_members(members);
    if (mode == Mode::kAp) lifecycle.store_opened(kOnlyStore, false);
  }
  PeerGreeting greeting() const {
    return {id,   "n" + std::to_string(id.value),        disk, "host:" + std::to_string(disk.value),
            true, encode_lifecycle(lifecycle.greeting())};
  }
  bool ready() const { return lifecycle.assess(facts).ready(); }
  LifecycleStatus status() const {
    LifecycleStatus out;
    lifecycle.describe(facts, out);
    return out;
  }

  static inline std::uint64_t runs = 0;
  MemberId id;
  NodeId disk;
  Lifecycle lifecycle;
  MemberFacts members;
  NodeFacts facts;
  VersionVector held, stable;
  std::uint64_t bytes = 0;
  std::map<MemberId, LifecycleNode*> links;
  std::map<MemberId, std::pair<NodeId, VersionVector>> heartbeats;
  std::vector<PeerGreeting> introduced;
};

struct LifecycleCluster {
  LifecycleNode& add(std::uint64_t member, LifecycleRecord record, std::uint64_t listed = 3) {
    LifecycleNode& node = nodes.emplace_back(mode, member, ++disks, std::move(record), listed);
    run(kTick);
    return node;
  }
  LifecycleNode& add_empty(std::uint64_t member, std::uint64_t listed = 3) {
    return add(member, {.new_disk = true}, listed);
  }
  // A member of a cluster that was founded earlier, with all its data.
  LifecycleNode& add_filled(std::uint64_t member) {
    LifecycleNode& node = add(member, {.founding = Founding::by({{901}, {902}}, 1)});
    node.held = node.stable = kAllWrites;
    node.bytes = 4000;
    return node;
  }
  void link(LifecycleNode& a, LifecycleNode& b) {
    for (const auto& [node, peer] : {std::pair{&a, &b}, std::pair{&b, &a}}) {
      REQUIRE(node->lifecycle.admit(peer->greeting(), nullptr, now).reason == "");
      node->lifecycle.connected(peer->greeting());
      node->links[peer->id] = peer;
    }
  }
  static void unlink(LifecycleNode& node) {
    for (const auto& [id, peer] : std::exchange(node.links, {})) {
      node.lifecycle.disconnected(id);
      peer->lifecycle.disconnected(node.id);
      peer->links.erase(node.id);
    }
  }
  void step(LifecycleNode& node) const {
    ReplicaFacts replica{kOnlyStore, &node.held, &node.stable, node.bytes};
    for (const auto& [id, peer] : node.links) node.heartbeats[id] = {peer->disk, peer->held};
    for (const auto& [id, last] : node.heartbeats) {
      replica.peers.push_back({id, node.held.covers(last.second), last.first, &last.second});
    }
    node.facts.now = {now, now};
    Lifecycle::Output out = node.lifecycle.step(
        node.facts, mode == Mode::kAp ? std::vector{replica} : std::vector<ReplicaFacts>());
    for (const auto& [to, notice] : out.notices) {
      node.links.at(to)->lifecycle.receive(node.id,
                                           *decode_lifecycle_notice(encode_lifecycle(notice)));
    }
    node.introduced.insert(node.introduced.end(), out.introduce.begin(), out.introduce.end());
  }
  void run(Micros duration) {
    for (const Micros until = now + duration; now < until; now += kTick) {
      for (LifecycleNode& node : nodes) step(node);
    }
  }

  Mode mode = Mode::kAp;
  Micros now = kSecond;
  std::uint64_t disks = 0;
  std::deque<LifecycleNode> nodes;
};

using StoreGate = Lifecycle::Gate;

TEST_CASE_FIXTURE(LifecycleCluster, "lifecycle: an empty AP node serves alone but is not ready") {
  const LifecycleNode& n1 = add_empty(1);
  run(10 * kSecond);
  CHECK(n1.lifecycle.state() == LifecycleState::kFounding);
  CHECK(n1.lifecycle.gate(kOnlyStore) == StoreGate::kOpen);
  CHECK(!n1.ready());
}

TEST_CASE_FIXTURE(LifecycleCluster, "lifecycle: a majority founds once, and the rest joins it") {
  LifecycleNode &n1 = add_empty(1), &n2 = add_empty(2);
  link(n1, n2);
  run(Lifecycle::kFoundingDelay / 2);
  CHECK(!n1.ready());
  run(kSecond);
  CHECK((n1.ready() && n2.ready()));
  const std::string id = n1.status().founding_id;
  CHECK(id.size() == 16);
  LifecycleNode& n3 = add_empty(3);
  link(n2, n3);
  run(kSecond);
  CHECK(n3.ready());
  for (const LifecycleNode& node : nodes) CHECK(node.status().founding_id == id);
  CHECK(add_empty(1, 1).status().founding_id != id);
}

TEST_CASE_FIXTURE(LifecycleCluster,
                  "lifecycle: a new disk waits, refuses, and serves when filled") {
  LifecycleNode &n1 = add_filled(1), &n3 = add_empty(3);
  link(n1, n3);
  run(kSecond);
  CHECK(n3.lifecycle.state() == LifecycleState::kRebuilding);
  CHECK(n3.lifecycle.gate(kOnlyStore) == StoreGate::kWait);
  n3.bytes = 1000;
  run(2 * kSecond);
  CHECK(n3.lifecycle.gate(kOnlyStore) == StoreGate::kClosed);
  const LifecycleStatus status = n3.status();
  CHECK((status.copied_bytes == 1000 && status.total_bytes == 4000));
  CHECK((status.remaining > 8 * kSecond && status.remaining < 10 * kSecond));

  unlink(n3);
  LifecycleNode& restarted =
      add(3, *decode_lifecycle_record(encode_lifecycle(n3.lifecycle.record())));
  run(5 * kSecond);
  CHECK(restarted.lifecycle.gate(kOnlyStore) == StoreGate::kClosed);
  restarted.held = kAllWrites;
  link(n1, restarted);
  run(kSecond);
  CHECK(restarted.ready());
  unlink(restarted);
  run(10 * kSecond);
  CHECK(restarted.ready());
}

TEST_CASE_FIXTURE(LifecycleCluster, "lifecycle: two new disks do not fill each other") {
  LifecycleNode &n1 = add_filled(1), &n2 = add_empty(2), &n3 = add_empty(3);
  link(n1, n2);
  run(kSecond);
  unlink(n1);
  link(n2, n3);
  run(10 * kSecond);
  CHECK((!n2.ready() && !n3.ready()));
  CHECK(!n2.lifecycle.data_loss());

  SUBCASE("the member with the data returns") {
    link(n1, n2);
    n2.held = n3.held = kAllWrites;
    run(5 * kSecond);
    CHECK(!n2.lifecycle.data_loss());
  }
  SUBCASE("its disk is replaced too") {
    LifecycleNode& replaced = add_empty(1);
    link(replaced, n2);
    link(replaced, n3);
    n2.heartbeats.erase({3});
    run(5 * kSecond);
    CHECK(n2.lifecycle.data_loss().value_or("").contains("up to 1000 acknowledged writes"));
  }
  CHECK((n2.ready() && n3.ready()));
}

TEST_CASE_FIXTURE(LifecycleCluster, "lifecycle: only a replica that lacks stable writes rebuilds") {
  LifecycleNode &n1 = add_filled(1), &behind = add_filled(2), &old_copy = add_filled(3);
  n1.held.raise({{77}, 1}, {2000});
  old_copy.held = old_copy.stable = {{Actor{{77}, 1}, Sequence{10}}};
  CHECK(!old_copy.ready());
  link(n1, behind);
  link(n1, old_copy);
  run(5 * kSecond);
  CHECK((n1.ready() && behind.ready()));
  CHECK(old_copy.lifecycle.state() == LifecycleState::kRebuilding);
}

TEST_CASE_FIXTURE(LifecycleCluster, "lifecycle: a store that opens late is verified by itself") {
  LifecycleNode &n1 = add_filled(1), &n2 = add_filled(2);
  n2.facts.keyspace_problem = "not open";
  link(n1, n2);
  run(kSecond);
  n2.lifecycle.store_opened(kOnlyStore, false);
  n2.facts.keyspace_problem.clear();
  CHECK(!n2.ready());
  run(3 * kTick);
  CHECK(n2.ready());
}

TEST_CASE_FIXTURE(LifecycleCluster, "lifecycle: an AP member that founded again joins the first") {
  LifecycleNode &n2 = add_filled(2), &n1 = add_empty(1, 1);
  n1.held = n1.stable = {{Actor{n1.disk, 1}, Sequence{200}}};
  REQUIRE(n1.ready());
  link(n1, n2);
  run(kSecond);
  CHECK(n1.introduced.size() == 1);
  CHECK(n1.lifecycle.state() == LifecycleState::kRebuilding);
  CHECK(n1.status().founding_id == n2.status().founding_id);
  CHECK(n2.ready());
}

TEST_CASE_FIXTURE(LifecycleCluster, "lifecycle: the smaller of two CP clusters stops") {
  mode = Mode::kCp;
  LifecycleNode& n2 = add_filled(2);
  const auto founded_again = [&](std::uint64_t listed) -> LifecycleNode& {
    LifecycleNode& node = add_empty(1, listed);
    node.facts.founders = {node.disk};
    run(kTick);
    CHECK(node.lifecycle.admit(n2.greeting(), nullptr, now).kind == PeerVerdict::Kind::kRefuse);
    CHECK(n2.lifecycle.admit(node.greeting(), nullptr, now).kind == PeerVerdict::Kind::kRefuse);
    run(kTick);
    return node;
  };
  CHECK(founded_again(3).ready());
  const LifecycleNode& alone = founded_again(1);
  CHECK(alone.lifecycle.must_exit());
  CHECK(alone.lifecycle.refusal()->detail.contains("keeps its data directory"));
  CHECK(add(1, alone.lifecycle.record(), 1).lifecycle.must_exit());
  CHECK(n2.ready());
}

TEST_CASE_FIXTURE(LifecycleCluster, "lifecycle: a second process is refused if the first lives") {
  LifecycleNode &n1 = add_filled(1), &n3 = add_filled(3), &copy = add_filled(3);
  copy.disk = n3.disk;
  LiveLink existing{n3.greeting(), now};
  const auto verdict = [&](const LifecycleNode& node) {
    return n1.lifecycle.admit(node.greeting(), &existing, now += kTick);
  };
  CHECK(verdict(n3).kind == PeerVerdict::Kind::kAccept);
  CHECK(verdict(copy).kind == PeerVerdict::Kind::kDefer);
  CHECK(verdict(copy).kind == PeerVerdict::Kind::kDefer);
  existing.heard_at = now;
  const PeerVerdict refusal = verdict(copy);
  CHECK(refusal.reason.starts_with("two running nodes are named n3"));

  copy.lifecycle.refused(n1.id, true, refusal.reason, now);
  run(10 * kSecond);
  CHECK(copy.lifecycle.state() == LifecycleState::kDuplicate);
  CHECK(copy.lifecycle.refusal());
  link(n1, copy);
  run(kSecond);
  CHECK(copy.ready());
}

TEST_CASE_FIXTURE(LifecycleCluster, "lifecycle: a removed CP member is told so and exits") {
  mode = Mode::kCp;
  LifecycleNode &n1 = add_filled(1), &n3 = add_filled(3);
  n1.lifecycle.set_members({{{{1}}, {{2}}}, {{3}}});
  n3.facts.available = false;
  n3.lifecycle.refused(n1.id, true, n1.lifecycle.admit(n3.greeting(), nullptr, now).reason, now);
  run(kTick);
  CHECK(n3.lifecycle.refusal()->reason == Reason::kRemoved);
  CHECK(!n3.lifecycle.must_exit());
  run(Lifecycle::kExitDelay);
  CHECK(n3.lifecycle.must_exit());
}

TEST_CASE("lifecycle formats: a truncated value is rejected, and appended bytes are ignored") {
  const LifecycleRecord record{Founding::by({{3}, {1}}, 5), true, {{{1}, false}, {{4}, true}}, "x"};
  const std::string bytes = encode_lifecycle(record);
  CHECK(decode_lifecycle_record(bytes + "later") == record);
  for (std::size_t size = 0; size < bytes.size(); ++size) {
    CHECK(!decode_lifecycle_record(bytes.substr(0, size)));
  }
}

}  // namespace
}  // namespace capstan::node
