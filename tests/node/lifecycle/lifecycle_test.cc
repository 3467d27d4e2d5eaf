#include "node/lifecycle/lifecycle.h"

#include <doctest/doctest.h>

#include "tests/node/lifecycle/lifecycle_cluster.h"

namespace capstan::node {
namespace {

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
  CHECK(n1.ready());
  CHECK(behind.lifecycle.state() == LifecycleState::kCatchingUp);
  CHECK(behind.lifecycle.gate(kOnlyStore) == StoreGate::kOpen);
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
  const PeerRefusal refusal = verdict(copy).refusal;
  CHECK(refusal.text.starts_with("two running nodes are named n3"));

  copy.lifecycle.refused(n1.id, true, refusal, now);
  run(10 * kSecond);
  CHECK(copy.lifecycle.state() == LifecycleState::kDuplicate);
  CHECK(copy.lifecycle.refusal());
  link(n1, copy);
  run(kSecond);
  CHECK(copy.ready());
}

TEST_CASE_FIXTURE(LifecycleCluster, "lifecycle: a linked member is no duplicate to an older node") {
  LifecycleNode &n2 = add_filled(2), &n3 = add_filled(3), &alone = add_filled(2);
  link(n2, n3);
  for (LifecycleNode* node : {&n2, &alone}) {
    node->lifecycle.refused({1}, true, {PeerRefusal::Cause::kDuplicate, "two"}, now);
  }
  run(kSecond);
  CHECK(n2.ready());
  CHECK(alone.lifecycle.state() == LifecycleState::kDuplicate);
}

TEST_CASE("lifecycle: the data of a refusing member prevents a founding, whatever the cause") {
  for (std::uint8_t cause = 0; cause <= 8; ++cause) {
    for (const PeerData data :
         {PeerData::kUnknown, PeerData::kNone, PeerData::kCluster, PeerData::kRestored}) {
      for (const bool links_first : {false, true}) {
        LifecycleCluster cluster;
        LifecycleNode &n2 = cluster.add_empty(2), &n3 = cluster.add_empty(3);
        if (links_first) cluster.link(n2, n3);
        n2.lifecycle.refused({1}, false, {PeerRefusal::Cause{cause}, "no", {}, data}, cluster.now);
        cluster.run(kSecond);
        if (!links_first) cluster.link(n2, n3);
        cluster.run(5 * kSecond);
        CHECK((n2.founded || n3.founded) == (data == PeerData::kNone));
        cluster.link(cluster.add_empty(1), n2);
        cluster.run(5 * kSecond);
        CHECK((n2.ready() && n3.ready()));
      }
    }
  }
}

TEST_CASE_FIXTURE(LifecycleCluster,
                  "lifecycle: one handshake with a filled member prevents a founding") {
  LifecycleNode &n1 = add_filled(1), &n2 = add_empty(2), &n3 = add_empty(3);
  link(n1, n2);
  unlink(n1);
  link(n2, n3);
  run(5 * kSecond);
  CHECK((!n2.ready() && !n3.ready()));
  CHECK(n3.status().unready.at(0).contains("which may have the data of a cluster"));
}

TEST_CASE_FIXTURE(LifecycleCluster, "lifecycle: a removed CP member is told so and exits") {
  mode = Mode::kCp;
  LifecycleNode &n1 = add_filled(1), &n3 = add_filled(3);
  n1.lifecycle.set_members({{{{1}}, {{2}}}, {{3}}});
  n3.facts.available = false;
  n3.lifecycle.refused(n1.id, true, n1.lifecycle.admit(n3.greeting(), nullptr, now).refusal, now);
  run(kTick);
  CHECK(n3.lifecycle.refusal()->reason == Reason::kRemoved);
  CHECK(!n3.lifecycle.must_exit());
  run(Lifecycle::kExitDelay);
  CHECK(n3.lifecycle.must_exit());
}

TEST_CASE_FIXTURE(LifecycleCluster,
                  "lifecycle: a removal is no rejection while the leader is recent") {
  mode = Mode::kCp;
  LifecycleNode &n1 = add_filled(1), &n3 = add_filled(3);
  n1.lifecycle.set_members({{{{1}}, {{2}}}, {{3}}});
  n3.facts.available = true;
  const PeerRefusal refusal = n1.lifecycle.admit(n3.greeting(), nullptr, now).refusal;
  for (const MemberId peer : {MemberId{1}, MemberId{2}})
    n3.lifecycle.refused(peer, true, refusal, now);
  run(kTick);
  CHECK(n3.lifecycle.state() == LifecycleState::kRemoved);
}

TEST_CASE_FIXTURE(LifecycleCluster, "lifecycle: a returning node waits for a peer's first report") {
  LifecycleNode &n1 = add_filled(1, 2), &n2 = add_filled(2, 2);
  const Actor writer{{77}, 1};
  n1.held.raise(writer, {2000});
  link(n1, n2);
  run(kSecond * 3 / 4);
  CHECK(n2.status().unready.at(0).starts_with("n2 is fetching 1000 writes"));
  SUBCASE("the peer keeps writing") {
    n1.held.raise(writer, {9000});
    run(kSecond / 8);
    n2.held.raise(writer, {2000});
  }
  SUBCASE("the peer loses the writes") { n1.held = kAllWrites; }
  SUBCASE("the peer becomes unreachable") { unlink(n1); }
  run(kSecond / 2 + 2 * kTick);
  CHECK(n2.ready());
}

TEST_CASE("lifecycle formats: the greeting of release 0.3.0 is a prefix, and has no presence") {
  LifecycleGreeting greeting{7, Founding::by({{3}}, 5), 3};
  const std::string old_bytes = encode_lifecycle(greeting);
  CHECK(!decode_lifecycle_greeting(old_bytes).value().presence);
  greeting.presence = {Presence::Side::kMinority, 300};
  const std::string bytes = encode_lifecycle(greeting);
  CHECK(bytes == old_bytes + "\x01\xac\x02");
  CHECK(decode_lifecycle_greeting(bytes).value().presence.value().writes == 300);
  greeting.awaited = {9};
  CHECK(encode_lifecycle(greeting).starts_with(bytes));
  const std::string of_v4 = encode_lifecycle(greeting);
  CHECK(!decode_lifecycle_greeting(of_v4).value().claim);
  greeting.claim = {{1}, {2},       {3}, true, true, greeting.founding, 3, {{{3}}, {4}, true},
                    {4}, {{{2}, 4}}};
  CHECK(encode_lifecycle(greeting).starts_with(of_v4));
  CHECK(decode_lifecycle_greeting(encode_lifecycle(greeting) + "later").value().awaited.value == 9);
  CHECK(decode_lifecycle_greeting(encode_lifecycle(greeting)).value().claim == greeting.claim);
  CHECK(!decode_lifecycle_greeting(bytes.substr(0, bytes.size() - 1)));
}

TEST_CASE("lifecycle formats: a truncated value is rejected, and appended bytes are ignored") {
  const LifecycleRecord record{Founding::by({{3}, {1}}, 5), true, {{{1}, false}, {{4}, true}}, "x"};
  const std::string bytes = encode_lifecycle(record);
  CHECK(decode_lifecycle_record(bytes) == record);
  LifecycleRecord longest = record;
  longest.holders = {{7}, {8}};
  CHECK(encode_lifecycle(longest).starts_with(bytes));  // all that release 0.3.0 reads
  const std::string of_v4 = encode_lifecycle(longest);
  CHECK(decode_lifecycle_record(of_v4) == longest);
  longest.roster = {{{3}}, {4}, true, 5};
  CHECK(encode_lifecycle(longest).starts_with(of_v4));
  CHECK(decode_lifecycle_record(encode_lifecycle(longest) + "later") == longest);
  for (std::size_t size = 0; size < bytes.size(); ++size) {
    CHECK(!decode_lifecycle_record(bytes.substr(0, size)));
  }
}

}  // namespace
}  // namespace capstan::node
