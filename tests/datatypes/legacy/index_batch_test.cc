#include "datatypes/legacy/index_batch.h"

#include <doctest/doctest.h>

#include <algorithm>
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "core/storage/memory_base.h"
#include "core/util/random.h"
#include "datatypes/element.h"
#include "datatypes/legacy/rank_index.h"

namespace capstan {
namespace {

struct BatchedCollection {
  std::string name;
  std::map<std::string, std::string> values = {};
  int indexed_rounds = 0;
};

void check_indexes(const Table& table, BatchedCollection& collection) {
  const bool by_score = has_order(collection.name);
  std::vector<std::string> want, order_rows, tree_keys;
  for (const auto& [element, value] : collection.values) {
    want.push_back(by_score ? order_name({}, score_of(value).value(), element) : element);
  }
  std::ranges::sort(want);
  REQUIRE(tally_of(table, collection.name) == want.size());
  table.scan(Space::kOrder, collection.name, end_of_collection(collection.name),
             [&](ByteView row, ByteView) {
               order_rows.emplace_back(row.substr(collection.name.size()));
               return true;
             });
  REQUIRE((order_rows == (by_score ? want : std::vector<std::string>())));
  const std::optional<CountedTree> tree = rank_index_of(table, collection.name);
  if (!tree) return;
  if (!collection.name.ends_with(static_cast<char>(DataType::kList))) {
    REQUIRE(want.size() >= kRankIndexKeepSize);
  }
  ++collection.indexed_rounds;
  tree->walk(table, 0, false, [&](ByteView key) { return !tree_keys.emplace_back(key).empty(); });
  REQUIRE((tree_keys == want));
}

}  // namespace

TEST_CASE("index batch: order rows and rank indexes match the elements after each flush") {
  // Long names fill a batch, and make a build take several steps.
  for (const std::size_t name_bytes : {0U, 5000U}) {
    CAPTURE(name_bytes);
    Rng rng(name_bytes);
    MemoryBase base;
    Table table(base);
    RankIndexBuilder builder(table, Space::kNow);
    IndexBatch batch;
    std::vector<BatchedCollection> all;
    for (const DataType type : {DataType::kSortedSet, DataType::kHash, DataType::kList}) {
      all.push_back({collection_name("key", type)});
    }
    const auto change = [&](BatchedCollection& collection, bool keeps) {
      const std::string element = std::to_string(rng.below(200)) + std::string(name_bytes, 'e');
      std::optional<std::string> was, is;
      if (const auto old = collection.values.extract(element)) was = old.mapped();
      // "1" and "1.0" are different values with one sort key.
      if (keeps) is = std::to_string(rng.below(4)) + (rng.chance(0.5) ? ".0" : "");
      const std::string row = collection.name + element;
      element_changed(table, batch, row, was, is);
      if (!is) return table.erase(Space::kNow, row);
      table.put(Space::kNow, row, *is);
      collection.values[element] = *is;
    };
    for (int round = 0; round < 36; ++round) {
      const bool grows = round % 18 < 14;
      for (BatchedCollection& collection : all) {
        table.request_index(collection.name);
        for (std::uint64_t i = rng.below(300); i > 0; --i) {
          change(rng.chance(0.01) ? all[rng.below(all.size())] : collection,
                 rng.chance(grows ? 0.9 : 0.05));
        }
      }
      batch.flush(table);
      builder.step();
      for (BatchedCollection& collection : all) check_indexes(table, collection);
    }
    for (const BatchedCollection& collection : all) CHECK(collection.indexed_rounds > 0);
  }
}

}  // namespace capstan
