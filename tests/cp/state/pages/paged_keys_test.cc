// Keys as heads and pages, and the conversion to them.
#include <doctest/doctest.h>

#include <set>
#include <string>
#include <vector>

#include "core/util/sliced_task.h"
#include "cp/state/row_loads.h"
#include "tests/cp/engine/cp_cluster.h"
#include "tests/cp/state/pages/layout_twins.h"

namespace capstan::test {
namespace {

std::size_t rows_of_elements(const LayoutStore& store) {
  std::size_t rows = 0;
  for (const Space space : {Space::kNow, Space::kTally, Space::kOrder}) {
    store.table.scan(space, {}, {}, [&](ByteView, ByteView) { return ++rows > 0; });
  }
  return rows;
}

LayoutStore::Words with_members(LayoutStore::Words words, int count, bool has_values) {
  for (int i = 0; i < count; ++i) {
    if (has_values) words.push_back(std::to_string(i));
    words.push_back("member-" + std::to_string(i));
  }
  return words;
}

}  // namespace

TEST_CASE("paged keys: replies, revisions, limits and totals do not depend on the layout") {
  std::set<std::string> succeeded;
  for (std::uint64_t seed = 0; seed < 7; ++seed) {
    CAPTURE(seed);
    LayoutTwins twins(seed);
    CHECK(twins.run(1'500) == "");
    CHECK(twins.refusals > 20);
    succeeded.merge(twins.succeeded);
  }
  for (const std::string& forms : split_at('|', kLayoutForms)) {
    for (const std::string& form : split_at(';', forms)) {
      CHECK_MESSAGE(succeeded.contains(split_at(' ', form)[0]), form);
    }
  }
}

TEST_CASE("paged keys: nothing depends on whether a converted value stays in the history") {
  CHECK(kept_values_follow_their_fields());
  std::size_t kept = 0;
  for (std::uint64_t seed = 0; seed < 6; ++seed) {
    CAPTURE(seed);
    LayoutTwins twins(seed, true);
    CHECK(twins.run(800) == "");
    kept += twins.kept_values;
  }
  CHECK(kept > 1000);
}

TEST_CASE("paged keys: a small collection is one row, and a deleted one leaves none") {
  for (const char* command : {"hset", "zadd", "sadd", "rpush", "pfadd"}) {
    CAPTURE(command);
    const bool has_values = ByteView(command) == "hset" || ByteView(command) == "zadd";
    LayoutStore store;
    store.upgrade_to_pages();
    store.call(with_members({command, "k"}, 16, has_values));
    CHECK(rows_of_elements(store) == 2);  // and the number of collections
    store.call(with_members({command, "k"}, 3'000, has_values));
    store.call({"del", "k"});
    for (int turn = 0; turn < 3; ++turn) store.expire();
    CHECK(rows_of_elements(store) == 0);
  }
}

TEST_CASE("paged keys: a command can change more pages and keys than stay open") {
  LayoutStore model, paged;
  model.upgrade();
  paged.upgrade_to_pages();
  TxnRequest txn{{}, {}, {}, true};
  for (int i = 0; i < 20'000; ++i) {
    const std::string key = std::to_string(i % 2 == 0 ? 0 : i % 3'001), field = std::to_string(i);
    if (i % 200 == 0) txn.success.clear();
    txn.success.push_back({DataRequest{{"hset", key, field, std::string(700, 'v') + field}}});
    if (i % 200 < 199) continue;
    txn.success.push_back({DataRequest{{"hstrlen", "0", "18"}}});
    for (LayoutStore* store : {&model, &paged}) REQUIRE(!store->run(txn).refusal);
  }
  for (int key = 0; key < 3'001; ++key) {
    const LayoutStore::Words all{"hgetall", std::to_string(key)};
    REQUIRE((flattened(paged.call(all)) == flattened(model.call(all))));
  }
}

TEST_CASE("paged keys: rows can be prefetched between the slices of a rollback") {
  LayoutStore store;
  store.upgrade_to_pages();
  const auto add_members = [](int first) {
    DataRequest add{{"sadd", "k"}};
    for (int i = first; i < first + 40'000; ++i)
      add.args.push_back(std::to_string(i * 7'919 % 99'991));
    return TxnRequest{{}, {{std::move(add)}}, {}, true};
  };
  store.machine.set_page_bytes(30);
  REQUIRE(!store.run(add_members(0)).refusal);
  const RequestLimits limits{.write_bytes = 2 << 20};
  const std::string refused =
      cp::encode_command({{NodeId{2}, 1}, {1}}, "", add_members(40'000), {}, {1}, limits);
  const cp::Mvcc& mvcc = store.machine.mvcc();
  SlicedTask task;
  int rollback_slices = 0;
  for (task.start([&] { CHECK(store.machine.apply(refused, {1}).refusal); }); task.suspended();
       task.resume()) {
    if (!mvcc.live().pages().is_rolling_back()) continue;
    ++rollback_slices;
    cp::row_loader_of(mvcc).add(add_members(40'000));
  }
  CHECK(rollback_slices > 1);
  CHECK(flattened(store.call({"scard", "k"})) == "40000");
  CHECK(flattened(store.call({"sismember", "k", std::to_string(40'000 * 7'919 % 99'991)})) == "0");
}

TEST_CASE("paged keys: the conversion leaves no row of an index") {
  LayoutStore store;
  store.upgrade();
  store.call(with_members({"hset", "h"}, 20'000, true));
  RankIndexBuilder builder(store.table, Space::kNow);
  while (builder.step(ClusterVersion::k4)) continue;
  store.call(with_members({"rpush", "l"}, 2'000, false));
  store.call(with_members({"zadd", "z"}, 20'000, true));
  store.call({"sadd", "s", std::string(100'000, 'm')});
  builder.step(ClusterVersion::k4);  // leaves the index of z incomplete
  store.upgrade_to_pages();
  while (!store.machine.mvcc().live().pages().is_complete()) store.machine.move_rows_to_pages(500);
  CHECK(store.bytes(Space::kOrder) == 0);
  store.table.scan(Space::kTally, {}, {}, [](ByteView name, ByteView) {
    CHECK((name == "n" || name.starts_with('P')));
    return true;
  });
  CHECK(flattened(store.call({"zrank", "z", "member-12345"})) == "12345");
  CHECK(flattened(store.call({"lindex", "l", "-2"})) == "member-1998");
}

TEST_CASE("paged keys: a sorted set keeps its order at every boundary") {
  LayoutStore model, moving;
  for (LayoutStore* store : {&model, &moving}) {
    store->upgrade();
    for (int i = 0; i < 30; ++i)
      store->call({"zadd", "z", std::to_string(i * 7 % 11), std::to_string(i)});
  }
  moving.upgrade_to_pages();
  for (int moved = 0; moved < 30; ++moved) {
    moving.machine.move_rows_to_pages(1);
    for (int at = 0; at < 30; ++at) {
      for (const char* command : {"zrange", "zrevrange"}) {
        const LayoutStore::Words range{command, "z", std::to_string(at), "-1"};
        REQUIRE(flattened(moving.call(range)) == flattened(model.call(range)));
      }
      const LayoutStore::Words rank{"zrank", "z", std::to_string(at)};
      REQUIRE(flattened(moving.call(rank)) == flattened(model.call(rank)));
    }
  }
}

TEST_CASE("paged keys: from their start, a command that fails does not count as applied") {
  for (const bool uses_pages : {false, true}) {
    LayoutStore store;
    uses_pages ? store.upgrade_to_pages() : store.upgrade();
    const auto fate = [&](const LayoutStore::Words& words) {
      store.call(words);
      return store.machine.outcome({.id = {{NodeId{1}, 1}, {store.sequence}}}).fate;
    };
    CHECK(fate({"sadd", "k", "a"}) == Fate::kApplied);
    CHECK(fate({"sadd", "k", "a"}) == Fate::kApplied);
    CHECK(fate({"incr", "k"}) == (uses_pages ? Fate::kOpen : Fate::kApplied));
  }
}

TEST_CASE("paged keys: members convert through crashes and a snapshot") {
  for (const ClusterVersion first : {ClusterVersion::k3, ClusterVersion::k4}) {
    CpCluster cluster({.checkpoint_table_bytes = 2'000, .log_window_bytes = 1, .sweep_changes = 2});
    cluster.version = first;
    const auto call = [&](int n, const LayoutStore::Words& words) {
      const Reply reply = cluster.ask(n, TxnRequest{{}, {{DataRequest{words}}}, {}, true});
      return flattened(
          std::get<DataResult>(std::get<TxnResult>(reply.body).responses.at(0).result));
    };
    const auto pages = [&](int n) -> auto& { return cluster.engine(n).mvcc().live().pages(); };
    for (std::size_t i = 0; i < 600; ++i) {
      call(cluster.elect(), {"hset", "k", std::to_string(i), std::string(3 * i, 'v')});
    }
    const std::string want = call(1, {"hgetall", "k"});
    CHECK(!pages(1).is_started());
    cluster.version = ClusterVersion::k5;
    REQUIRE(cluster.run_until([&] { return pages(1).boundary() > cp::kFirstPagedName; }));
    cluster.restart_all();
    const int wiped = follower_of(cluster, cluster.elect());
    cluster.crash(wiped);
    cluster.wipe(wiped);
    cluster.start(wiped);
    REQUIRE(cluster.run_until([&] { return cluster.is_normal(wiped); }));
    CHECK(!pages(wiped).is_complete());
    CHECK((call(wiped, {"hgetall", "k"}) == want));
    cluster.run(1'500);
    cluster.restart_all();
    cluster.elect();
    for (int n = 1; n <= 3; ++n) {
      CHECK(pages(n).is_complete());
      CHECK((call(n, {"hgetall", "k"}) == want));
    }
    CHECK(same_state(cluster));
  }
}

}  // namespace capstan::test
