#include "datatypes/rank_index.h"

#include <doctest/doctest.h>

#include <cstddef>
#include <cstdint>
#include <string>
#include <utility>
#include <variant>
#include <vector>

#include "ap/engine/engine.h"
#include "core/util/random.h"
#include "datatypes/element.h"
#include "tests/support/memory_node.h"

namespace capstan::test {

TEST_CASE("rank index: both engines build it in the background, at cluster version 2 only") {
  for (const Mode mode : {Mode::kCp, Mode::kAp}) {
    for (const ClusterVersion version : {ClusterVersion::k1, ClusterVersion::k2}) {
      INFO("CP: ", mode == Mode::kCp, ", version ", number_of(version));
      MemoryNode node(mode);
      node.config.versions = {version, version};
      node.config.engine.checkpoint_interval = kSecond / 10;
      node.start();
      REQUIRE(node.settle());
      const auto run = [&](std::vector<std::string> args) {
        TxnRequest txn;
        txn.in_order = true;
        txn.success.push_back({DataRequest{std::move(args)}});
        const Reply reply = node.ask(std::move(txn));
        return std::get<DataResult>(std::get<TxnResult>(reply.body).responses.at(0).result);
      };
      std::vector<std::string> scored{"zadd", "z"}, set{"sadd", "s"};
      for (int i = 0; i < 300; ++i) {
        scored.insert(scored.end(), {std::to_string(i), "m" + std::to_string(i)});
        set.push_back("m" + std::to_string(i));
      }
      run(scored);
      // The last operation leaves an AP tombstone for the build to skip.
      TxnRequest txn;
      txn.in_order = true;
      txn.success = {{DataRequest{set}}, {DataRequest{{"srem", "s", "m7"}}}};
      node.ask(std::move(txn));
      run({"srandmember", "s", "1"});
      for (int round = 0; round < 4; ++round) {
        node.run_until([] { return false; }, kSecond / 4);
        run({"zpopmin", "z"});
      }
      CHECK(std::get<std::int64_t>(run({"zrank", "z", "m200"}).value) == 196);

      const Table stored(node.bases[node::default_group_id(mode, node.config.engine)]);
      const auto index = rank_index_of(stored, collection_name("s", DataType::kSet));
      CHECK(tally_of(stored, collection_name("s", DataType::kSet)) == 299);
      CHECK(index.has_value() == (version == ClusterVersion::k2));
      if (index) CHECK(index->rank(stored, "n") == 299);
      CHECK(rank_index_of(stored, collection_name("z", DataType::kSortedSet)).has_value() ==
            index.has_value());
    }
  }
}

// Cluster version 1 never stores an index, so the tree in memory has to last.
TEST_CASE("rank index: AP writes keep the tree of a collection that has no stored index") {
  constexpr std::size_t kMembers = 4000;
  MemoryNode node(Mode::kAp);
  node.config.versions = {ClusterVersion::k1, ClusterVersion::k1};
  node.start();
  REQUIRE(node.settle());
  const auto run = [&](const std::vector<std::vector<std::string>>& commands) {
    TxnRequest txn;
    txn.in_order = true;
    for (const auto& args : commands) txn.success.push_back({DataRequest{args}});
    const Reply reply = node.ask(std::move(txn));
    const auto& last = std::get<TxnResult>(reply.body).responses.back();
    return std::get<std::int64_t>(std::get<DataResult>(last.result).value);
  };
  std::vector<std::string> model, add{"zadd", "z"};
  for (std::size_t i = 0; i < kMembers; ++i) {
    add.insert(add.end(), {std::to_string(i), model.emplace_back("m" + std::to_string(i))});
  }
  run({add});
  Rng rng(1);
  const Table& rows = node.machine().ap_engine()->rows();
  const std::uint64_t loaded = rows.work();
  CHECK(run({{"zrank", "z", model[kMembers / 2]}}) == kMembers / 2);
  const std::uint64_t scan_work = rows.work() - loaded;
  for (int round = 0; round < 100; ++round) {
    CAPTURE(round);
    const std::uint64_t before = rows.work();
    const std::size_t rank = model.size() / 3 + rng.below(model.size() / 3);
    const std::string place = std::to_string(rank);
    const auto expected = static_cast<std::int64_t>(rank);
    if (round % 3 == 0) {
      CHECK(run({{"zremrangebyrank", "z", place, place}}) == 1);
    } else if (round % 3 == 1) {
      CHECK(run({{"zrem", "z", model[rank]}, {"zrank", "z", model[rank + 1]}}) == expected);
    } else {
      CHECK(run({{"sadd", "other", "x"}, {"zrem", "z", model[rank]}}) == 1);
    }
    model.erase(model.begin() + expected);
    CHECK(run({{"zrank", "z", model[rank]}}) == expected);
    if (round >= 10) CHECK(rows.work() - before < scan_work / 4);
  }

  // The first queries of another collection are in one transaction, between two writes.
  add[1] = "y";
  run({add});
  std::vector<std::vector<std::string>> queries(200, {"zrank", "y", "m2000"});
  queries.front() = {"zrem", "y", "m0"};
  queries[100] = {"zrem", "y", "m1"};
  const std::uint64_t before = rows.work();
  CHECK(run(queries) == 1998);
  CHECK(rows.work() - before < 20 * scan_work);
  CHECK(run({{"zrank", "y", "m2"}}) == 0);
}

TEST_CASE("rank index: an idle node finishes an index that exceeds its memtable") {
  for (const Mode mode : {Mode::kCp, Mode::kAp}) {
    INFO("CP: ", mode == Mode::kCp);
    MemoryNode node(mode);
    node.config.engine.stores_keys = false;  // the pages of an AP key need no index
    node.config.engine.checkpoint_interval = kSecond / 10;
    node.config.engine.checkpoint_table_bytes = 1;  // so that the last step is stored too
    node.start();
    REQUIRE(node.settle());
    DataRequest add{{"sadd", "s"}};
    for (std::size_t i = 0; i < kRankIndexEagerSize; ++i) add.args.push_back(std::to_string(i));
    node.ask(TxnRequest{{}, {{std::move(add)}}, {}, true});
    node.run_until([] { return false; }, 5 * kSecond);

    const Table stored(node.bases[node::default_group_id(mode, node.config.engine)]);
    CHECK(tally_of(stored, collection_name("s", DataType::kSet)) == kRankIndexEagerSize);
    CHECK(rank_index_of(stored, collection_name("s", DataType::kSet)).has_value());
  }
}

}  // namespace capstan::test
