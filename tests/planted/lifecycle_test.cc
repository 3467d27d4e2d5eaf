// Each scenario holds with its rule of the lifecycle, and fails without it.
#include <doctest/doctest.h>

#include "node/lifecycle/mutants.h"
#include "tests/node/lifecycle/lifecycle_cluster.h"

namespace capstan::node {
namespace {

void check_caught(bool& mutant, bool (*holds)(LifecycleCluster&)) {
  for (const bool enabled : {true, false}) {
    mutant = enabled;
    LifecycleCluster cluster;
    CHECK(holds(cluster) == !enabled);
  }
}

// A node that only waits for a backlog is unready, but answers requests.
bool serves(LifecycleNode& node) {
  return node.ready() || node.lifecycle.gate(kOnlyStore) == Lifecycle::Gate::kOpen;
}

TEST_CASE("lifecycle mutants: the founders choose the cluster version") {
  check_caught(mutants::founds_version_1, [](LifecycleCluster& cluster) {
    LifecycleNode &n1 = cluster.add_empty(1), &n2 = cluster.add_empty(2);
    cluster.link(n1, n2);
    cluster.run(kSecond);
    return n1.founded || n2.founded;
  });
}

TEST_CASE("lifecycle mutants: a fill outlasts a restart") {
  check_caught(mutants::fill_forgotten, [](LifecycleCluster& cluster) {
    LifecycleNode &n1 = cluster.add_filled(1), &n3 = cluster.add_empty(3);
    cluster.link(n1, n3);
    cluster.run(kSecond);
    const LifecycleNode& restarted = cluster.add(3, n3.lifecycle.record());
    cluster.run(5 * kSecond);
    return !restarted.ready();
  });
}

const LifecycleRecord kAfterDamage{.new_disk = true, .was_damaged = true};

TEST_CASE("lifecycle mutants: a majority with a damaged record waits for the other members") {
  check_caught(mutants::damaged_record_founds, [](LifecycleCluster& cluster) {
    const LifecycleRecord restarted = *decode_lifecycle_record(encode_lifecycle(kAfterDamage));
    LifecycleNode &n1 = cluster.add(1, restarted), &n2 = cluster.add_empty(2);
    cluster.link(n1, n2);
    cluster.run(5 * kSecond);
    if (n1.ready() || n2.ready()) return false;
    cluster.link(n1, cluster.add_filled(3));
    n1.held = n2.held = kAllWrites;
    cluster.run(kSecond);
    return n1.ready() && n2.ready();
  });
}

TEST_CASE("lifecycle mutants: the members fill each other if all records are damaged") {
  check_caught(mutants::damaged_record_founds, [](LifecycleCluster& cluster) {
    LifecycleNode &n1 = cluster.add(1, kAfterDamage, 2), &n2 = cluster.add(2, kAfterDamage, 2);
    n1.held = kAllWrites;
    cluster.link(n1, n2);
    cluster.run(5 * kSecond);
    if (serves(n2)) return false;
    n2.held = kAllWrites;
    cluster.run(kSecond);
    return n1.ready() && n2.ready() && n1.status().founding_id == n2.status().founding_id;
  });
}

TEST_CASE("lifecycle mutants: a founder with a damaged record is filled again") {
  check_caught(mutants::damaged_record_founds, [](LifecycleCluster& cluster) {
    LifecycleNode& n1 = cluster.add(1, kAfterDamage);
    LifecycleNode& n2 = cluster.add(2, {.founding = Founding::by({n1.disk}, 1)});
    n2.held = kAllWrites;
    cluster.link(n1, n2);
    cluster.run(5 * kSecond);
    return !serves(n1);
  });
}

TEST_CASE("lifecycle mutants: an old copy is rebuilt") {
  check_caught(mutants::old_copy_serves, [](LifecycleCluster& cluster) {
    LifecycleNode &n1 = cluster.add_filled(1), &copy = cluster.add_filled(3);
    copy.held = copy.stable = {};
    cluster.link(n1, copy);
    cluster.run(5 * kSecond);
    return !serves(copy);
  });
}

TEST_CASE("lifecycle mutants: a replica that has left the group starts no rebuild") {
  check_caught(mutants::former_replica_trusted, [](LifecycleCluster& cluster) {
    LifecycleNode &n1 = cluster.add_filled(1), &n2 = cluster.add_filled(2);
    n2.held = n2.stable = {};
    n2.former_replica = n1.id;
    cluster.link(n1, n2);
    cluster.run(kSecond);
    return n2.lifecycle.gate(kOnlyStore) == Lifecycle::Gate::kOpen;
  });
}

TEST_CASE("lifecycle mutants: a removed member starts no rebuild") {
  check_caught(mutants::removed_member_rebuilds, [](LifecycleCluster& cluster) {
    LifecycleNode &n1 = cluster.add_filled(1), &n3 = cluster.add_filled(3);
    n3.held = n3.stable = {};
    n1.members.present.pop_back();
    n1.members.removed = {n3.id};
    n1.lifecycle.set_members(n1.members);
    cluster.link(n1, n3);
    cluster.run(kSecond);
    return n3.lifecycle.gate(kOnlyStore) == Lifecycle::Gate::kOpen;
  });
}

TEST_CASE("lifecycle mutants: only a new disk restarts in the founding mode of its peer") {
  check_caught(mutants::member_changes_mode, [](LifecycleCluster& cluster) {
    const auto restarts = [&](LifecycleNode& node) {
      node.lifecycle.refused({2}, true, {PeerRefusal::Cause::kFoundingMode}, cluster.now);
      cluster.run(kTick);
      return node.lifecycle.wrong_mode().has_value();
    };
    return restarts(cluster.add_empty(1)) && !restarts(cluster.add_filled(1)) &&
           !restarts(cluster.add(1, kAfterDamage));
  });
}

TEST_CASE("lifecycle mutants: a second cluster with a slow clock is the one that is rebuilt") {
  check_caught(mutants::slow_founding_wins, [](LifecycleCluster& cluster) {
    Founding first = Founding::by({{901}, {902}}, 1000 * kSecond);
    first.complete = true;
    LifecycleNode& n1 = cluster.add(1, {.founding = first});
    n1.held = kAllWrites;
    LifecycleNode &n2 = cluster.add_empty(2), &n3 = cluster.add_empty(3);
    cluster.link(n2, n3);
    cluster.run(5 * kSecond);
    REQUIRE(n2.lifecycle.record().founding);
    n2.held = n3.held = {{Actor{n2.disk, 1}, Sequence{1}}};
    cluster.link(n1, n2);
    cluster.link(n1, n3);
    cluster.run(kSecond);
    return serves(n1) && !serves(n2) && !serves(n3) &&
           n2.lifecycle.record().founding->id == first.id;
  });
}

bool pair_waits_for_refusing_member(LifecycleCluster& cluster) {
  LifecycleNode &n2 = cluster.add_empty(2), &n3 = cluster.add_empty(3);
  cluster.link(n2, n3);
  n2.lifecycle.refused({1}, false, {.text = "no", .data = PeerData::kCluster}, cluster.now);
  cluster.run(5 * kSecond);
  return !n2.lifecycle.record().founding && !n3.lifecycle.record().founding;
}

TEST_CASE("lifecycle mutants: a refusal by a member with data prevents a founding") {
  check_caught(mutants::refusing_member_ignored, pair_waits_for_refusing_member);
  check_caught(mutants::awaited_member_not_shared, pair_waits_for_refusing_member);
}

TEST_CASE("lifecycle mutants: the removal of a member with data ends the wait for it") {
  check_caught(mutants::removed_member_awaited, [](LifecycleCluster& cluster) {
    LifecycleNode &n2 = cluster.add_empty(2), &n3 = cluster.add_empty(3);
    cluster.link(n2, n3);
    n2.lifecycle.refused({1}, false, {.text = "no", .data = PeerData::kCluster}, cluster.now);
    cluster.run(5 * kSecond);
    REQUIRE(!n2.lifecycle.record().founding);
    for (LifecycleNode* node : {&n2, &n3}) {
      node->members = {.present = {{{2}, "n2"}, {{3}, "n3"}}, .removed = {{1}}, .grown = true};
      node->lifecycle.set_members(node->members);
    }
    cluster.run(5 * kSecond);
    return n2.ready() && n3.ready();
  });
}

// Whether n2 and an empty n3 wait for n1, and found a cluster when n1 turns out to be empty.
bool waits_for_n1(LifecycleCluster& cluster, LifecycleNode& n2) {
  LifecycleNode& n3 = cluster.add_empty(3);
  n3.lifecycle.set_network({.has_open_handshake = true});
  cluster.link(n2, n3);
  cluster.run(2 * kSecond);
  const bool has_waited = !n2.ready() && !n3.ready();
  cluster.link(cluster.add_empty(1), n2);
  cluster.run(kSecond);
  return has_waited && n2.ready() && n2.lifecycle.record().holders.empty();
}

TEST_CASE("lifecycle mutants: every sign of a listed member delays a founding") {
  check_caught(mutants::failed_handshake_ignored, [](LifecycleCluster& cluster) {
    LifecycleNode& n2 = cluster.add_empty(2);
    n2.lifecycle.refused({1}, false, {.text = "TLS handshake failed"}, cluster.now);
    return waits_for_n1(cluster, n2);
  });
  check_caught(mutants::slow_handshake_ignored, [](LifecycleCluster& cluster) {
    LifecycleNode& n2 = cluster.add_empty(2);
    n2.lifecycle.set_network({.has_open_handshake = true});
    return waits_for_n1(cluster, n2);
  });
  check_caught(mutants::greeting_ignored, [](LifecycleCluster& cluster) {
    LifecycleNode& n2 = cluster.add_empty(2);
    n2.lifecycle.admit(cluster.add_filled(1).greeting(), nullptr, cluster.now);
    return waits_for_n1(cluster, n2);
  });
  check_caught(mutants::awaited_member_forgotten, [](LifecycleCluster& cluster) {
    Lifecycle& before = cluster.add_empty(2).lifecycle;
    before.refused({1}, false, {.text = "no", .data = PeerData::kCluster}, cluster.now);
    cluster.run(kTick);
    const auto stored = decode_lifecycle_record(encode_lifecycle(before.record()));
    return stored && waits_for_n1(cluster, cluster.add(2, *stored));
  });
}

TEST_CASE("lifecycle mutants: a single node refuses writes if its address is another node's") {
  check_caught(mutants::taken_address_ignored, [](LifecycleCluster& cluster) {
    LifecycleNode& n1 = cluster.add_empty(1, 1);
    n1.lifecycle.set_network({.address_is_taken = true});
    cluster.run(kSecond);
    return !n1.ready() && n1.lifecycle.refusal();
  });
}

TEST_CASE("lifecycle mutants: a refused restored member is ready only when a peer accepts it") {
  check_caught(mutants::lone_restore_ready, [](LifecycleCluster& cluster) {
    LifecycleNode& n3 = cluster.add(3, {Founding::restored({7})});
    n3.members.grown = true;  // a restored node stores its member list
    n3.lifecycle.set_members(n3.members);
    n3.lifecycle.refused({1}, false, {.text = "no", .data = PeerData::kRestored}, cluster.now);
    cluster.run(5 * kSecond);
    const bool was_ready = n3.ready();
    cluster.link(cluster.add(2, {Founding::restored({7})}), n3);
    cluster.run(5 * kSecond);
    return !was_ready && n3.ready();
  });
}

TEST_CASE("lifecycle mutants: a restored cluster stops its wiped member, but not its successor") {
  check_caught(mutants::restored_cluster_ignored, [](LifecycleCluster& cluster) {
    PeerGreeting n2 = cluster.add(2, {Founding::restored({7})}).greeting();
    n2.other_cluster = true;
    const auto stops = [&](LifecycleNode& node) {
      node.lifecycle.admit(n2, nullptr, cluster.now);
      cluster.run(kTick);
      return node.lifecycle.must_exit();
    };
    return stops(cluster.add_empty(1, 1)) && !stops(cluster.add(1, {Founding::restored({8})}, 1));
  });
}

TEST_CASE("lifecycle mutants: an empty stranger gets neither the member list nor a snapshot") {
  check_caught(mutants::stranger_is_answered, [](LifecycleCluster& cluster) {
    LifecycleNode& n3 = cluster.add_filled(3);
    const auto is_answered = [&](PeerGreeting::Purpose purpose, const char* n2, const char* third) {
      const PeerGreeting n1{{1}, "n1",  {},      "n1:2380", false,
                            "",  false, purpose, {},        {"n1:2380", n2, third}};
      return n3.lifecycle.admit(n1, nullptr, cluster.now).kind == PeerVerdict::Kind::kAccept;
    };
    using enum PeerGreeting::Purpose;
    return is_answered(kMemberList, "n2:2380", "n3:2380") &&
           is_answered(kSnapshot, "n2:2380", "n3:2380") &&
           !is_answered(kMemberList, "other:2380", "n3:2380") &&
           !is_answered(kSnapshot, "other:2380", "another:2380");
  });
}

TEST_CASE("lifecycle mutants: a member that founded again stops") {
  check_caught(mutants::second_cluster, [](LifecycleCluster& cluster) {
    cluster.mode = Mode::kCp;
    LifecycleNode &n2 = cluster.add_filled(2), &n1 = cluster.add_empty(1, 1);
    n1.facts.founders = {n1.disk};
    cluster.run(kTick);
    n1.lifecycle.admit(n2.greeting(), nullptr, cluster.now);
    cluster.run(kTick);
    return n1.lifecycle.must_exit();
  });
}

TEST_CASE("lifecycle mutants: the loss of the only copy raises the alarm") {
  check_caught(mutants::loss_unnoticed, [](LifecycleCluster& cluster) {
    LifecycleNode &n1 = cluster.add_filled(1), &n2 = cluster.add_empty(2, 2);
    cluster.link(n1, n2);
    cluster.run(kSecond);
    LifecycleCluster::unlink(n1);
    cluster.run(kSecond);
    cluster.link(cluster.add_empty(1, 2), n2);
    cluster.run(5 * kSecond);
    return n2.lifecycle.data_loss().has_value();
  });
}

TEST_CASE("lifecycle mutants: a write that its origin lost in a crash raises no alarm") {
  check_caught(mutants::unacknowledged_is_loss, [](LifecycleCluster& cluster) {
    LifecycleNode &n1 = cluster.add_filled(1, 2), &origin = cluster.add_filled(2, 2);
    n1.held.raise({origin.disk, 1}, {8});
    cluster.link(n1, origin);
    cluster.run(kSecond);
    LifecycleCluster::unlink(n1);
    cluster.run(kSecond);
    cluster.link(cluster.add_empty(1, 2), origin);
    cluster.run(5 * kSecond);
    return !origin.lifecycle.data_loss();
  });
}

TEST_CASE("lifecycle mutants: keyspaces take no writes while the CP store recovers") {
  check_caught(mutants::outdated_keyspace_serves, [](LifecycleCluster& cluster) {
    LifecycleNode& node = cluster.add_filled(1);
    CHECK_FALSE(node.lifecycle.keyspace_write_refusal());
    node.facts.log_recovering = true;
    cluster.run(kTick);
    return node.lifecycle.keyspace_write_refusal().has_value();
  });
}

}  // namespace
}  // namespace capstan::node
