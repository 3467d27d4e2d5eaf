// Local conditions, quotas and eviction. Each scenario returns its violation, or "".
#pragma once

#include <algorithm>
#include <cstdint>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "tests/sim/condition_users.h"
#include "tests/sim/quiet_cluster.h"

namespace capstan::sim {

// A cluster whose default keyspace has these options.
struct CacheWorld : QuietCluster {
  static constexpr std::uint64_t kQuota = 100'000;

  CacheWorld(Mode mode, const KeyspaceOptions& options, const Options& simulated = {})
      : QuietCluster(mode, 3, simulated) {
    configure(options);
    cluster.wait(2 * kSecond);
  }

  void configure(const KeyspaceOptions& options) {
    REQUIRE(insist(0, KeyspaceRequest{.action = KeyspaceRequest::Action::kConfigure,
                                      .rule = {.options = options}}));
  }
  std::vector<std::string> call(int node, std::vector<std::string> command) {
    const std::optional<Reply> reply = insist(node, redis_command(std::move(command)));
    REQUIRE(reply);
    return words_of(std::get<TxnResult>(reply->body).responses.at(0));
  }
  std::uint64_t used_bytes(int node) {
    const node::Machine& machine = *cluster.node(node).machine();
    return machine.used_bytes(machine.rules().own());
  }
  // Writes a hundredth of the quota.
  void fill(int node) { call(node, {"set", "filler" + std::to_string(++fills), value}); }

  const std::string value = std::string(kQuota / 100, 'v');
  int fills = 0;
};

inline std::string two_grants_are_reported() {
  CacheWorld world(Mode::kAp, {.conditions = ConditionRule::kLocal});
  world.set_links(2, &Network::block);
  for (const int node : {0, 2}) REQUIRE(!world.call(node, {"set", "lock", "v", "nx"}).empty());
  world.set_links(2, &Network::unblock);
  world.cluster.wait(10 * kSecond);
  for (const int node : {0, 1, 2}) {
    const std::optional<Reply> log = world.insist(node, ConflictsRequest{});
    if (log && !std::get<ConflictsResult>(log->body).conditions.empty()) return "";
  }
  return "no node reports the two grants";
}

// The key changes on the node that would write its expiry last.
inline std::string exec_fails_after(void (*before)(CacheWorld&), void (*change)(CacheWorld&)) {
  CacheWorld world(Mode::kAp, {.conditions = ConditionRule::kLocal});
  before(world);
  const std::optional<Reply> watched = world.insist(2, watch_request("k"));
  REQUIRE(watched);
  change(world);
  const std::optional<Reply> done =
      world.insist(2, exec_request("k", *watched, {DataRequest{{"set", "other", "v"}}}));
  return done && !std::get<TxnResult>(done->body).succeeded ? "" : "EXEC has run";
}

inline std::string watch_sees_an_unwritten_expiry() {
  return exec_fails_after([](CacheWorld& world) { world.call(2, {"set", "k", "v", "px", "50"}); },
                          [](CacheWorld& world) {
                            world.cluster.net->drop = [](int, int, const node::PeerMessage& sent) {
                              return QuietCluster::carries_ap_writes(sent);
                            };
                            world.cluster.wait(52 * kMillisecond);
                          });
}

inline std::string watch_sees_a_collected_key() {
  return exec_fails_after([](CacheWorld&) {},
                          [](CacheWorld& world) {
                            world.call(2, {"set", "k", "v"});
                            world.call(2, {"del", "k"});
                            world.cluster.wait(60 * kSecond);
                          });
}

inline std::string full_keyspace_runs_what_adds_nothing(Mode mode) {
  CacheWorld world(mode, {});
  for (int i = 0; i < 10; ++i) world.fill(1);
  world.configure({.quota = 1000});
  world.cluster.wait(2 * kSecond);
  const auto reason_of = [&](std::string value) {
    const TxnRequest swap = txn_of(
        {{DataRequest{{"del", "filler1"}}}, {DataRequest{{"set", "new", std::move(value)}}}});
    return world.cluster.ask(1, swap, 5 * kSecond).value_or(Reply()).reason;
  };
  if (reason_of(world.value + world.value) != Reason::kNoSpace) return "a full keyspace has grown";
  if (!world.has_key(1, "filler1")) return "a refused transaction has deleted a key";
  return reason_of(world.value) == Reason::kNone ? "" : "a write that adds nothing was refused";
}

// The writes arrive before the members have added up their rows.
inline std::string size_counts_each_write_once() {
  CacheWorld world(Mode::kCp, {});
  const int leader = world.leader();
  world.cluster.node(leader).submit(KeyspaceRequest{.action = KeyspaceRequest::Action::kConfigure,
                                                    .rule = {.options = {.quota = 1'000'000}}},
                                    [](const Reply&) {});
  for (int i = 0; i < 9; ++i) world.fill(leader);
  world.cluster.wait(2 * kSecond);
  const std::uint64_t expected = 9 * (std::string("filler1").size() + world.value.size() + 16);
  return world.used_bytes(leader) == expected ? "" : "the size is wrong";
}

// The hot keys are the oldest. Each node is their only reader once, so two readers do not evict.
inline std::string keys_that_another_node_reads_stay(Mode mode) {
  for (const int reader : {0, 1, 2}) {
    CacheWorld world(mode, {.quota = CacheWorld::kQuota, .eviction = EvictionPolicy::kAllKeysLru});
    const int writer = (reader + 1) % 3;
    for (const char* key : {"a", "z"}) world.call(writer, {"set", key, "hot"});
    for (int i = 0; i < 400; ++i) {
      world.fill(writer);
      world.cluster.wait(10 * kMillisecond);
      if (!world.has_key(reader, "a") || !world.has_key(reader, "z")) return "a hot key is gone";
    }
    if (world.used_bytes(reader) > CacheWorld::kQuota) return "the keyspace is above its quota";
  }
  return "";
}

inline std::string inner_keyspace_keeps_its_keys() {
  CacheWorld world(Mode::kCp,
                   {.quota = CacheWorld::kQuota, .eviction = EvictionPolicy::kAllKeysLru});
  REQUIRE(world.insist(0, world.change(KeyspaceRequest::Action::kCreate, "kept/", Mode::kCp)));
  world.call(0, {"set", "kept/k", "v"});
  for (int i = 0; i < 300; ++i) world.fill(0);
  return world.has_key(0, "kept/k") ? "" : "a key of another keyspace was evicted";
}

inline std::string burst_waits_for_eviction() {
  CacheWorld world(Mode::kAp,
                   {.quota = CacheWorld::kQuota, .eviction = EvictionPolicy::kAllKeysLru});
  constexpr int kWrites = 500;
  int acknowledged = 0;
  std::uint64_t peak = 0;
  for (int i = 0; i < kWrites; ++i) {
    world.cluster.node(0).submit(redis_command({"set", std::to_string(i), world.value}),
                                 [&](const Reply& reply) {
                                   acknowledged += is_acknowledged(reply) ? 1 : 0;
                                   peak = std::max(peak, world.used_bytes(0));
                                 });
  }
  const bool is_done = world.cluster.within(
      20 * kSecond,
      [&] {
        peak = std::max(peak, world.used_bytes(0));
        return acknowledged == kWrites;
      },
      50);
  if (!is_done) return "a write was refused";
  return peak < CacheWorld::kQuota * 5 / 4 ? "" : "the keyspace had " + std::to_string(peak);
}

}  // namespace capstan::sim
