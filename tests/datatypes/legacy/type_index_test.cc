#include "datatypes/legacy/type_index.h"

#include <doctest/doctest.h>

#include <algorithm>
#include <ranges>
#include <set>
#include <string>

#include "core/util/random.h"
#include "datatypes/data_budget.h"
#include "tests/datatypes/table_store.h"

namespace capstan::test {

TEST_CASE("type index: sizes equal the tallies during and after the build") {
  constexpr std::uint64_t kKeyCount = 150;
  Rng rng(1);
  TableStore store;
  int steps = 0;
  for (int round = 0; round < 8; ++round) {
    for (int i = 0; i < 2'000; ++i) {
      const std::uint64_t at = rng.below(2 * kKeyCount);
      const DataType type = kDataTypes[rng.below(std::size(kDataTypes))];
      const std::string row = collection_name(std::to_string(at / 2), type, at % 2) + "e";
      store.has(row) ? store.erase(row) : store.put(row, "1");
    }
    steps += build_type_index(store.rows) ? 1 : 0;
    for (std::uint64_t at = 0; at < 2 * kKeyCount; ++at) {
      const std::string key = std::to_string(at / 2);
      CollectionSizes sizes(key, at % 2);
      for (const DataType type : kDataTypes) {
        REQUIRE(sizes.of(store.rows, type) ==
                tally_of(store.rows, collection_name(key, type, at % 2)));
      }
    }
  }
  CHECK((steps > 1 && steps < 6));
}

TEST_CASE("type index: sizes equal the tallies in a store that often has no client collection") {
  const std::string keys[] = {"a", "", std::string(kElementArea) + "lease"};
  Rng rng(2);
  TableStore store;
  for (int step = 0; step < 500; ++step) {
    const DataType changed = rng.chance(0.5) ? DataType::kSet : DataType::kHash;
    const std::string row = collection_name(keys[rng.below(std::size(keys))], changed) + "e";
    store.has(row) ? store.erase(row) : store.put(row, "1");
    for (const std::string& key : keys) {
      CollectionSizes sizes(key, 0);
      for (const DataType type : kDataTypes) {
        REQUIRE(sizes.of(store.rows, type) == tally_of(store.rows, collection_name(key, type)));
      }
    }
  }
}

TEST_CASE("type index: it counts the generation rows, also those that change during the build") {
  for (std::uint64_t seed = 1; seed <= 10; ++seed) {
    Rng rng(seed);
    TableStore store;
    store.rows.cache_recent_reads();
    for (int key = 0; key < 1'200; ++key) store.run({"sadd", std::to_string(key), "e"});
    std::set<std::string> rows;
    for (int step = 0; step < 200; ++step) {
      const std::string row = generation_name(std::to_string(1 + 4 * rng.below(3)));
      rows.erase(row) > 0 ? store.erase(row) : store.put(*rows.insert(row).first, "1");
      if (step % 10 == 9) build_type_index(store.rows);
      if (!rows.empty() || step > 50) REQUIRE(may_have_generations(store.rows) == !rows.empty());
    }
  }
}

TEST_CASE("type index: the charges of a command do not depend on it") {
  const auto smallest_limit = [](const DataRequest& request, bool version_4, bool has_index) {
    const auto is_exceeded = [&](std::uint32_t read_bytes) {
      TableStore store;
      store.run({"sadd", request.args[1], "a"});
      if (has_index) build_type_index(store.rows);
      REQUIRE(may_have_generations(store.rows) == !has_index);
      RequestLimits limits;
      limits.read_bytes = read_bytes;
      limits.version_4 = version_4;
      RequestBudget budget(limits);
      run_data(budget, store, request);
      return budget.exceeded();
    };
    return *std::ranges::partition_point(std::views::iota(0U, 1U << 20), is_exceeded);
  };
  for (const std::string& key : {std::string("k"), std::string(100, 'k'), std::string(40, '\0')}) {
    for (const char* name : {"sadd", "srem", "sismember", "hget", "del", "rename"}) {
      for (const bool version_4 : {false, true}) {
        const DataRequest request{{name, key, "a"}};
        CHECK(smallest_limit(request, version_4, true) ==
              smallest_limit(request, version_4, false));
      }
    }
  }
}

TEST_CASE("type index: it is built only at cluster version 4") {
  TableStore store;
  store.run({"sadd", "k", "a"});
  store.builder.step(ClusterVersion::k3);
  CHECK(!has_version_4_indexes(store.rows));
  store.builder.step(ClusterVersion::k4);
  CHECK(has_version_4_indexes(store.rows));
}

}  // namespace capstan::test
