#include "datatypes/legacy/rank_index.h"

#include <doctest/doctest.h>

#include <cstddef>
#include <cstdint>
#include <string>
#include <utility>
#include <variant>
#include <vector>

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

TEST_CASE("rank index: an idle node finishes an index that exceeds its memtable") {
  for (const Mode mode : {Mode::kCp, Mode::kAp}) {
    INFO("CP: ", mode == Mode::kCp);
    MemoryNode node(mode);
    node.config.versions = {ClusterVersion::k4, ClusterVersion::k4};  // pages need no index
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
