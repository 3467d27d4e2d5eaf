#include <doctest/doctest.h>

#include <map>
#include <set>
#include <string>
#include <vector>

#include "core/util/random.h"
#include "datatypes/key_removal.h"
#include "datatypes/legacy/rank_index.h"
#include "engine/request_check.h"
#include "tests/cp/state/machine_store.h"
#include "tests/support/request_ops.h"

namespace capstan::test {
namespace {

using Words = std::vector<std::string>;

constexpr std::size_t kLargeSet = 5 * data::kInlineRemovalRows;

struct IdentityStore : MachineStore {
  explicit IdentityStore(ClusterVersion version = ClusterVersion::k2) {
    if (version == ClusterVersion::k2) set_time(1'000);
  }

  void set_time(std::int64_t ms) {
    machine.apply(cp::encode_command(cp::WallTime{ms * kMillisecond, ms * kMillisecond}), {1});
  }
  TxnResult transaction(const std::vector<Words>& commands, std::vector<Compare> compare = {}) {
    TxnRequest txn{std::move(compare), {}, {}, true};
    for (const Words& words : commands) txn.success.push_back({DataRequest{words}});
    cp::Applied done = run(txn);
    REQUIRE(!done.refusal);
    return std::get<TxnResult>(std::move(done.body));
  }
  DataResult call(const Words& words) {
    return std::get<DataResult>(transaction({words}).responses.at(0).result);
  }
  std::int64_t number(const Words& words) { return std::get<std::int64_t>(call(words).value); }
  Words list(const Words& words) {
    const DataResult result = call(words);
    Words all;
    for (const DataResult& one : std::get<std::vector<DataResult>>(result.value)) {
      all.push_back(std::get<std::string>(one.value));
    }
    return all;
  }
  static Words add_many(const std::string& key, std::size_t count) {
    Words words{"sadd", key};
    for (std::size_t i = 0; i < count; ++i) words.push_back(std::to_string(i));
    return words;
  }

  // One step of the leader's background expiry. False: nothing was due.
  bool expire() {
    const auto due = machine.keyspaces().end_of_keys(machine.mvcc().clock().now(0));
    if (due) REQUIRE(!run(*due).refusal);
    return due.has_value();
  }
  std::size_t rows(Space space) const {
    std::size_t count = 0;
    table.scan(space, {}, {}, [&](ByteView, ByteView) { return ++count > 0; });
    return count;
  }

  Compare watch(const std::string& key) const {
    return {CompareResult::kLess,
            CompareTarget::kLastChange,
            {key, ""},
            static_cast<std::int64_t>(machine.revision().value) + 1,
            ""};
  }
  bool unchanged(const Compare& watched) { return transaction({}, {watched}).succeeded; }
};

}  // namespace

TEST_CASE("key identity: removing a large collection is one small step") {
  const std::vector<Words> removals{
      {"del", "k"}, {"del.some", "k"}, {"pexpire", "k", "0"}, {"sinterstore", "k", "none"}};
  for (const Words& removal : removals) {
    CAPTURE(removal[0]);
    IdentityStore store;
    store.call(IdentityStore::add_many("k", kLargeSet));
    const std::size_t history = store.rows(Space::kHistory);
    store.machine.key_events().want(true);
    store.call(removal);
    CHECK(store.rows(Space::kHistory) < history + 4);
    CHECK(store.number({"exists", "k"}) == 0);
    CHECK(collections(store.table) == 0);
    CHECK(store.list({"list", "", "", "10"}).empty());

    CHECK(store.number({"sadd", "k", "7", "new"}) == 2);
    while (store.expire()) {
      CHECK(store.list({"smembers", "k"}) == Words{"7", "new"});
      CHECK(collections(store.table) == 1);
    }
    CHECK(store.rows(Space::kNow) == 3);  // two elements and the generation
    CHECK(store.machine.key_events().take() ==
          std::vector<KeyEvent>{{"k", "del"}, {"k", "sadd", true}});
    store.call({"srem", "k", "7", "new"});
    CHECK(store.rows(Space::kNow) == 0);
  }
}

TEST_CASE("key identity: a write to an expired large collection starts an empty one") {
  IdentityStore store;
  store.call(IdentityStore::add_many("k", kLargeSet));
  store.call({"pexpire", "k", "10"});
  store.set_time(1'010);
  CHECK(store.number({"hset", "k", "f", "v"}) == 1);
  CHECK(store.rows(Space::kNow) > kLargeSet);
  CHECK(store.number({"pttl", "k"}) == -1);
  CHECK(store.list({"list", "", "", "10"}) == Words{"k", "hash"});
}

TEST_CASE("key identity: an emptied collection loses its TTL, except under the old rules") {
  for (const ClusterVersion version : {ClusterVersion::k1, ClusterVersion::k2}) {
    IdentityStore store(version);
    store.transaction({{"sadd", "k", "a"}, {"pexpire", "k", "700"}, {"srem", "k", "a"}});
    CHECK(store.rows(Space::kNow) == (version == ClusterVersion::k1 ? 1 : 0));
    store.set_time(1'000);  // a TTL that release 0.1.0 left behind does not apply either
    store.call({"sadd", "k", "b"});
    CHECK(store.number({"pttl", "k"}) == -1);
  }
}

TEST_CASE("key identity: a put replaces a collection, and a name with two types keeps both") {
  IdentityStore store(ClusterVersion::k1);
  store.transaction({{"sadd", "both", "a"}, {"sadd", "set", "a"}});
  store.run(put_of("both", "old"));
  store.set_time(1'000);
  RangeResult found;
  REQUIRE(!store.machine.read(RangeRequest{.range = {"set", ""}}, found));
  CHECK(found.holds_collection);
  store.run(put_of("both", "new"));
  store.run(put_of("set", "new"));
  CHECK(store.list({"smembers", "both"}) == Words{"a"});
  CHECK(std::holds_alternative<DataError>(store.call({"smembers", "set"}).value));
  CHECK(store.number({"del", "both", "set"}) == 2);
  while (store.expire()) CHECK(collections(store.table) == 0);
  CHECK(store.rows(Space::kNow) == 0);
}

// The expected results are those of Redis 7.0.
TEST_CASE("key identity: a watch sees every change of its key, and no other") {
  struct Row {
    std::vector<Words> before, between;
    bool unchanged;
  };
  const Words hash{"hset", "k", "f", "1"}, large = IdentityStore::add_many("k", kLargeSet);
  const std::vector<Row> rows{
      {{hash}, {{"hset", "k", "f", "2"}}, false},
      {{hash}, {hash}, false},
      {{hash}, {{"hdel", "k", "f"}}, false},
      {{hash}, {{"pexpire", "k", "500"}}, false},
      {{hash, {"pexpire", "k", "500"}}, {{"persist", "k"}}, false},
      {{{"zadd", "k", "1", "a"}}, {{"zincrby", "k", "1", "a"}}, false},
      {{large}, {{"del", "k"}}, false},
      {{large, {"del", "k"}, hash}, {hash}, false},
      {{}, {hash, {"del", "k"}}, false},
      {{}, {{"set", "k", "v"}, {"del", "k"}}, false},
      {{hash}, {{"hdel", "k", "other"}, {"persist", "k"}, {"hset", "k2", "f", "1"}}, true},
      {{{"sadd", "k", "a"}}, {{"sadd", "k", "a"}}, true},
      {{hash, {"del", "k"}}, {{"del", "k"}}, true},
  };
  for (const Row& row : rows) {
    for (const bool together : {false, true}) {
      CAPTURE(&row - rows.data());
      IdentityStore store;
      store.transaction(row.before);
      const Compare watched = store.watch("k");
      if (together) {
        store.transaction(row.between);
      } else {
        for (const Words& words : row.between) store.call(words);
      }
      CHECK(store.unchanged(watched) == row.unchanged);
    }
  }
}

TEST_CASE("key identity: a watch fails after its key expires or its history is compacted") {
  IdentityStore store;
  store.transaction({{"sadd", "k", "a"}, {"pexpire", "k", "10"}});
  const Compare expiring = store.watch("k"), absent = store.watch("absent");
  store.set_time(1'010);
  CHECK(!store.unchanged(expiring));
  CHECK(store.expire());
  CHECK(!store.unchanged(expiring));
  CHECK(store.unchanged(absent));
  store.run(CompactRequest{static_cast<std::int64_t>(store.machine.revision().value)});
  CHECK(!store.unchanged(absent));
  CHECK(store.unchanged(store.watch("absent")));
}

TEST_CASE("key identity: a watch needs cluster version 2") {
  const TxnRequest inner{{IdentityStore().watch("k")}, {}, {}, true};
  const RequestBody body = txn_of({RequestOp{inner}});
  CHECK(check_cluster_version(body, ClusterVersion::k1)->reason == Reason::kNotSupported);
  CHECK(!check_cluster_version(body, ClusterVersion::k2));
  CHECK(!check_cluster_version(txn_of({put("k")}), ClusterVersion::k1));
}

TEST_CASE("key identity: sets match a model while retired generations are reclaimed") {
  const Words keys{"a", std::string("a\0", 2), "b"};
  for (std::uint64_t seed = 1; seed <= 4; ++seed) {
    CAPTURE(seed);
    Rng rng(seed);
    IdentityStore store;
    std::map<std::string, std::set<std::string>> model;
    for (int step = 0; step < 60; ++step) {
      std::vector<Words> commands;
      for (std::uint64_t left = 1 + rng.below(3); left > 0; --left) {
        const std::string &key = keys[rng.below(3)], &other = keys[rng.below(3)];
        const std::uint64_t choice = rng.below(5);
        if (choice < 2) {
          const std::size_t count = choice == 0 ? 1 : data::kInlineRemovalRows + 1;
          const Words& words = commands.emplace_back(IdentityStore::add_many(key, count));
          model[key].insert(words.begin() + 2, words.end());
        } else if (choice == 2) {
          commands.push_back({"del", key});
          model[key].clear();
        } else if (choice == 3) {
          commands.push_back({"srem", key, "0"});
          model[key].erase("0");
        } else {
          commands.push_back({"rename", key, other});
          if (!model[key].empty()) model[other] = std::exchange(model[key], {});
        }
      }
      store.transaction(commands);
      if (rng.below(3) == 0) store.expire();
      std::size_t existing = 0;
      for (const auto& [key, members] : model) {
        REQUIRE(store.list({"smembers", key}) == Words(members.begin(), members.end()));
        existing += members.empty() ? 0 : 1;
      }
      REQUIRE(collections(store.table) == existing);
    }
    for (const std::string& key : keys) store.call({"del", key});
    while (store.expire()) REQUIRE(collections(store.table) == 0);
    CHECK(store.rows(Space::kNow) == 0);
    RankIndexBuilder(store.table, Space::kNow).step();  // finds that no build is pending
    CHECK(store.rows(Space::kTally) == 0);
    CHECK(store.rows(Space::kOrder) == 0);
  }
}

}  // namespace capstan::test
