#include "tests/sim/cache_scenarios.h"

namespace capstan::sim {

TEST_CASE("local conditions: a replica reports two grants, and WATCH sees every change") {
  const capstan::test::KeyLayout keys;
  CHECK(two_grants_are_reported() == "");
  CHECK(watch_sees_an_unwritten_expiry() == "");
  CHECK(watch_sees_a_collected_key() == "");
}

TEST_CASE("quotas: a keyspace stays within its quota, and evicts only its own cold keys") {
  const capstan::test::KeyLayout keys;
  for (const Mode mode : {Mode::kCp, Mode::kAp}) {
    CAPTURE(mode);
    CHECK(full_keyspace_runs_what_adds_nothing(mode) == "");
    CHECK(keys_that_another_node_reads_stay(mode) == "");
  }
  CHECK(size_counts_each_write_once() == "");
  CHECK(inner_keyspace_keeps_its_keys() == "");
  CHECK(burst_waits_for_eviction() == "");
}

TEST_CASE("quotas: the excess after a partition is evicted once") {
  const capstan::test::KeyLayout keys;
  Options distant;
  distant.delay_min = distant.delay_max = 50 * kMillisecond;
  CacheWorld world(Mode::kAp,
                   {.quota = CacheWorld::kQuota, .eviction = EvictionPolicy::kAllKeysLru}, distant);
  world.set_links(2, &Network::block);
  world.cluster.wait(3 * kSecond);
  for (int i = 0; i < 90; ++i) {
    for (const int node : {0, 2}) world.fill(node);
  }
  world.set_links(2, &Network::unblock);
  world.cluster.wait(10 * kSecond);
  for (const int node : {0, 1, 2}) {
    CHECK(world.used_bytes(node) > CacheWorld::kQuota * 9 / 10);
    CHECK(world.used_bytes(node) <= CacheWorld::kQuota);
  }
}

TEST_CASE("quotas: a replica makes room for its writes while the evicting node lacks them") {
  const capstan::test::KeyLayout keys;
  CacheWorld world(Mode::kAp,
                   {.quota = CacheWorld::kQuota, .eviction = EvictionPolicy::kAllKeysLru});
  world.cluster.net->drop = [](int, int, const node::PeerMessage& sent) {
    return QuietCluster::carries_ap_writes(sent);
  };
  for (const int node : {0, 1, 2}) {
    for (int i = 0; i < 300; ++i) {
      const auto write = redis_command({"set", std::to_string(1000 * node + i), world.value});
      REQUIRE(world.cluster.ask(node, write, kSecond).value().outcome <= Outcome::kOkLocal);
    }
    CHECK(world.used_bytes(node) < CacheWorld::kQuota * 12 / 10);
  }
}

}  // namespace capstan::sim
