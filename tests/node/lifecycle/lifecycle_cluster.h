// Lifecycles that exchange their notices, without engines.
#pragma once

#include <doctest/doctest.h>

#include <deque>

#include "core/util/limits.h"
#include "node/lifecycle/lifecycle.h"

namespace capstan::node {

inline constexpr GroupId kOnlyStore{1};
inline const VersionVector kAllWrites{{Actor{{77}, 1}, Sequence{1000}}};

inline std::string address_of_member(std::uint64_t member) {
  return "n" + std::to_string(member) + ":2380";
}

inline StartAddresses addresses_of_members(std::uint64_t self, std::uint64_t listed) {
  StartAddresses addresses{.own = {address_of_member(self)}};
  for (std::uint64_t i = 1; i <= listed; ++i)
    addresses.first.push_back({{i}, address_of_member(i)});
  return addresses;
}

// A lifecycle with one store. The test sets what the store holds.
struct LifecycleNode {
  LifecycleNode(Mode mode, std::uint64_t member, std::uint64_t disk_number,
                const LifecycleRecord& record, std::uint64_t listed)
      : id{member},
        disk{disk_number},
        lifecycle({.mode = mode,
                   .self = id,
                   .name = "n" + std::to_string(member),
                   .disk = disk,
                   .run = ++runs,
                   .id_from_flags = !record.founding || !record.founding->is_restored(),
                   .addresses = addresses_of_members(member, listed)},
                  record) {
    for (std::uint64_t i = 1; i <= listed; ++i) {
      members.present.push_back({{i}, "n" + std::to_string(i), true, address_of_member(i)});
    }
    lifecycle.set_members(members);
    if (mode == Mode::kAp) lifecycle.store_opened(kOnlyStore, false);
  }
  PeerGreeting greeting() const {
    return {id,   "n" + std::to_string(id.value),        disk, address_of_member(id.value),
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
  MemberId former_replica;  // has left the store's group
  bool founded = false;     // the driver would have activated the newest cluster version
};

struct LifecycleCluster {
  LifecycleNode& add(std::uint64_t member, const LifecycleRecord& record,
                     std::uint64_t listed = 3) {
    LifecycleNode& node = nodes.emplace_back(mode, member, ++disks, record, listed);
    run(kTick);
    return node;
  }
  LifecycleNode& add_empty(std::uint64_t member, std::uint64_t listed = 3) {
    return add(member, {.new_disk = true}, listed);
  }
  // A member of a cluster that was founded earlier, with all its data.
  LifecycleNode& add_filled(std::uint64_t member, std::uint64_t listed = 3) {
    LifecycleNode& node = add(member, {.founding = Founding::by({{901}, {902}}, 1)}, listed);
    node.held = node.stable = kAllWrites;
    node.bytes = 4000;
    return node;
  }
  void link(LifecycleNode& a, LifecycleNode& b) {
    for (const auto& [node, peer] : {std::pair{&a, &b}, std::pair{&b, &a}}) {
      REQUIRE(node->lifecycle.admit(peer->greeting(), nullptr, now).kind ==
              PeerVerdict::Kind::kAccept);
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
      if (id == node.former_replica) continue;
      replica.peers.push_back({id, node.held.covers(last.second), last.first, &last.second});
    }
    node.facts.now = {now, now};
    const Lifecycle::Output out = node.lifecycle.step(
        node.facts, mode == Mode::kAp ? std::vector{replica} : std::vector<ReplicaFacts>());
    for (const auto& [to, notice] : out.notices) {
      node.links.at(to)->lifecycle.receive(node.id,
                                           *decode_lifecycle_notice(encode_lifecycle(notice)));
    }
    node.founded = node.founded || out.founded;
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

}  // namespace capstan::node
