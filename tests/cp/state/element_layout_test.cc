// Elements without history, and the conversion to them.
#include <doctest/doctest.h>

#include <array>
#include <map>
#include <string>
#include <vector>

#include "datatypes/legacy/rank_index.h"
#include "tests/cp/engine/cp_cluster.h"
#include "tests/cp/state/layout_scenarios.h"

namespace capstan::test {
namespace {

LayoutStore::Words any_layout_command(Rng& rng) {
  constexpr std::array kSizes{0UL, 9UL, kInlineValueBytesMax, kInlineValueBytesMax + 1, 5'000UL};
  const auto digit = [&] { return std::to_string(rng.below(4)); };
  const std::string key = digit(), field = digit();
  const std::string value(kSizes[rng.below(kSizes.size())], digit()[0]);
  if (rng.chance(0.01)) {
    LayoutStore::Words large{"rpush", key};
    large.resize(600, field);
    return large;
  }
  const std::vector<LayoutStore::Words> all{{"hset", key, field, value},
                                            {"hdel", key, field},
                                            {"hgetall", key},
                                            {"rpush", key, value, field},
                                            {"lpop", key, "3"},
                                            {"lrange", key, "0", "-1"},
                                            {"zadd", key, digit(), field},
                                            {"zpopmin", key},
                                            {"xadd", key, "*", field, value},
                                            {"xrange", key, "-", "+"},
                                            {"set", key, value, "nx"},
                                            {"del", key},
                                            {"exists", key},
                                            {"rename", key, field},
                                            {"pexpire", key, "20"},
                                            {"persist", key},
                                            {"pttl", key}};
  return all[rng.below(all.size())];
}

void do_background_work(LayoutStore& store, Rng& rng) {
  if (conversion_phase(store.table) == ConversionPhase::kCopy) {
    copy_element_values(store.table, 1 + rng.below(rng.chance(0.9) ? 2 : 500));
  }
  RankIndexBuilder(store.table, Space::kNow).step(ClusterVersion::k4);
  if (!rng.chance(0.7)) store.purge(50);
}

}  // namespace

TEST_CASE("element layout: results, watches and digests do not depend on the conversion") {
  for (std::uint64_t seed = 1; seed <= 20; ++seed) {
    CAPTURE(seed);
    Rng rng(seed);
    LayoutStore old, idle, eager;
    const std::array stores{&old, &idle, &eager};
    std::map<std::uint64_t, std::optional<std::uint64_t>> digests;
    for (int step = 0; step < 600; ++step) {
      CAPTURE(step);
      const Revision before = old.machine.revision();
      const LayoutStore::Words words = any_layout_command(rng);
      CAPTURE(words[0]);
      const bool expires = rng.chance(0.1), compacts = rng.chance(0.02);
      std::vector<std::string> results;
      for (LayoutStore* store : stores) {
        if (step == 150 && store != &old) store->upgrade();
        store->set_time(1'000 + step);
        results.push_back(flattened(store->call(words)));
        if (expires) store->expire();
        if (compacts) store->run(CompactRequest{static_cast<std::int64_t>(before.value) - 3});
      }
      if (step >= 150) do_background_work(eager, rng);
      REQUIRE((results[1] == results[0] && results[2] == results[0]));
      for (const char* key : {"0", "1", "2", "3"}) {
        const bool want = old.unchanged_since(key, before);
        REQUIRE(idle.unchanged_since(key, before) == want);
        REQUIRE(eager.unchanged_since(key, before) == want);
      }
      REQUIRE(idle.machine.fingerprint() == eager.machine.fingerprint());
      const Mvcc& mvcc = eager.machine.mvcc();
      digests.emplace(mvcc.revision().value, idle.machine.mvcc().digest_at(mvcc.revision()));
      digests.erase(digests.begin(), digests.upper_bound(mvcc.facts().compacted.value));
      for (const auto& [revision, digest] : digests) REQUIRE(mvcc.digest_at({revision}) == digest);
    }
  }
}

TEST_CASE("element layout: the fingerprint covers the value of an element") {
  LayoutStore a, b;
  for (LayoutStore* store : {&a, &b}) {
    store->upgrade();
    store->call({"hset", "k", "f", store == &a ? "1" : "2"});
  }
  CHECK(a.machine.fingerprint() != b.machine.fingerprint());
}

TEST_CASE("element layout: an emptied queue leaves no rows") {
  LayoutStore store;
  store.upgrade();
  for (std::size_t job = 0; job < 300; ++job) {
    const std::string key = "job" + std::to_string(job), value(10 * job, 'v');
    store.call({"hset", key, "data", value, "state", value});
    store.call({"pexpire", key, "1000"});
    store.call({"lpush", "queue", value});
    store.call({"hset", key, "state", "done"});
    CHECK(std::get<std::string>(store.call({"rpop", "queue"}).value) == value);
    store.call({"del", key});
  }
  for (Space space : {Space::kNow, Space::kGone, Space::kHistory, Space::kTally, Space::kOrder}) {
    CHECK(store.bytes(space) == 0);
  }
}

TEST_CASE("element layout: removals take bounded space, and WATCH misses none") {
  LayoutStore store;
  CHECK(watch_survives_many_removals(store));
  CHECK(store.bytes(Space::kMeta) < 600'000);
}

TEST_CASE("element layout: a rollback restores an element that was seen as absent") {
  Store store;
  store.mvcc.upgrade();
  const std::string name = collection_name("k", DataType::kHash) + "f", value(2'000, 'v');
  store.mvcc.begin();
  store.mvcc.set_element(name, value, false);
  store.mvcc.end();
  for (int round = 0; round < 2; ++round) {
    store.mvcc.begin_undoable(true);
    CHECK(store.mvcc.set_element(name, std::nullopt, true) == value);
    CHECK(!store.mvcc.set_element(name, std::nullopt, true));
    store.mvcc.roll_back();
  }
}

TEST_CASE("element layout: a pinned revision keeps the deletes of its elements") {
  for (int upgrade_before = 0; upgrade_before < 6; ++upgrade_before) {
    CAPTURE(upgrade_before);
    Store store;
    Revision pinned;
    store.mvcc.set_pinned_revision([&] { return pinned; });
    const std::string set = collection_name("k", DataType::kSet);
    int step = 0;
    const auto write = [&](const char* member, std::optional<ByteView> value) {
      if (step++ == upgrade_before) store.mvcc.upgrade();
      store.mvcc.begin();
      store.mvcc.set_element(set + member, value, false);
      return store.mvcc.end();
    };
    pinned = write("old", "");
    write("old", std::nullopt);
    write("old", "");
    write("old", std::nullopt);
    write("other", "");
    write("new", "");
    write("new", std::nullopt);
    CHECK(store.mvcc.may_have_existed(set + "old", pinned));
    CHECK(!store.mvcc.may_have_existed(set + "new", pinned));
  }
}

TEST_CASE("element layout: members convert through crashes and a snapshot") {
  CHECK(conversion_reaches_every_element());
  CpCluster cluster({.checkpoint_table_bytes = 2'000, .log_window_bytes = 1, .sweep_changes = 2});
  cluster.version = ClusterVersion::k3;
  const auto call = [&](int n, const LayoutStore::Words& words) {
    const Reply reply = cluster.ask(n, TxnRequest{{}, {{DataRequest{words}}}, {}, true});
    return flattened(std::get<DataResult>(std::get<TxnResult>(reply.body).responses.at(0).result));
  };
  const auto phase = [&](int n) { return conversion_phase(cluster.engine(n).mvcc().table()); };
  for (std::size_t i = 0; i < 1'000; ++i) {
    call(cluster.elect(), {"hset", "k", std::to_string(i), std::string(2 * i, 'v')});
  }
  const std::string want = call(1, {"hgetall", "k"});
  CHECK(!cluster.engine(1).mvcc().upgraded_at());
  cluster.version = ClusterVersion::k4;
  cluster.run(20);
  cluster.restart_all();
  const int wiped = follower_of(cluster, cluster.elect());
  cluster.crash(wiped);
  cluster.wipe(wiped);
  cluster.start(wiped);
  REQUIRE(cluster.run_until([&] { return cluster.is_normal(wiped); }));
  CHECK(phase(wiped) == ConversionPhase::kCopy);
  CHECK((call(wiped, {"hgetall", "k"}) == want));
  const Revision last = cluster.put_now(1, "key", "v").header.revision;
  cluster.ask(1, CompactRequest{static_cast<std::int64_t>(last.value)});
  cluster.run(800);
  cluster.restart_all();
  cluster.run(3'000);
  for (int n = 1; n <= 3; ++n) {
    CHECK(phase(n) == ConversionPhase::kDone);
    CHECK(cluster.base(n).contents().live[std::to_underlying(Space::kHistory)].size() == 1);
    CHECK((call(n, {"hgetall", "k"}) == want));
  }
  CHECK(same_state(cluster));
}

}  // namespace capstan::test
