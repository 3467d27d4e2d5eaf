#include "datatypes/type_index.h"

#include <doctest/doctest.h>

#include <string>

#include "core/util/random.h"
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

TEST_CASE("type index: it is built only at cluster version 4") {
  TableStore store;
  store.run({"sadd", "k", "a"});
  store.builder.step(ClusterVersion::k3);
  CHECK(!has_version_4_indexes(store.rows));
  store.builder.step(ClusterVersion::k4);
  CHECK(has_version_4_indexes(store.rows));
}

}  // namespace capstan::test
