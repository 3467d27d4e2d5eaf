#include "datatypes/legacy/list_index.h"

#include <doctest/doctest.h>

#include <algorithm>
#include <set>
#include <string>
#include <vector>

#include "core/util/random.h"
#include "datatypes/legacy/index_batch.h"
#include "datatypes/legacy/type_index.h"
#include "tests/datatypes/table_store.h"

namespace capstan::test {

TEST_CASE("list index: order and ranks match a model, before and after cluster version 4") {
  for (std::uint64_t seed = 1; seed <= 12; ++seed) {
    CAPTURE(seed);
    Rng rng(seed);
    TableStore store;
    store.run({"sadd", "other", "a"});
    const std::string list = collection_name("k", DataType::kList);
    const std::string padding(seed % 4 == 0 ? 450 * seed : 0, '.');
    const auto position = [&](std::uint64_t number) { return std::to_string(number) + padding; };
    std::set<std::uint64_t> model;
    IndexBatch batch;
    const auto toggle = [&](std::uint64_t number) {
      std::optional<std::string> was, is;
      (model.insert(number).second ? is : was).emplace();
      if (was) model.erase(number);
      element_changed(store.rows, batch, list + position(number), was, is);
    };
    for (std::uint64_t step = 0; step < 600; ++step) {
      if (step == 10 * (seed - 1)) build_type_index(store.rows);
      for (std::uint64_t n = rng.chance(0.95) ? 1 : rng.below(70); n > 0; --n) {
        const std::uint64_t low = model.empty() ? 500'000 : *model.begin();
        const std::uint64_t high = model.empty() ? low : *model.rbegin();
        const std::uint64_t outwards = rng.chance(step / 100 % 2 == 0 ? 0.9 : 0.1) ? 2 : 0;
        const std::uint64_t end = rng.chance(0.5) ? low - outwards : high + outwards;
        toggle(rng.chance(0.1) ? low + rng.below(high - low + 1) : end);
      }
      batch.flush(store.rows);
      const ListIndex index(store.rows, list);
      std::vector<std::uint64_t> want(model.begin(), model.end()), got;
      const std::size_t skip = rng.below(want.size() + 1);
      if (skip < want.size()) REQUIRE(index.rank(store.rows, position(want[skip])) == skip);
      const bool backwards = rng.chance(0.5);
      if (backwards) std::ranges::reverse(want);
      index.walk(store.rows, skip, backwards, [&](ByteView key) {
        return got.emplace_back(std::stoul(std::string(key.substr(0, 6)))) > 0;
      });
      REQUIRE(std::ranges::equal(got, std::span(want).subspan(skip)));
    }
    while (!model.empty()) toggle(*model.begin());
    batch.flush(store.rows);
    store.run({"del", "other"});
    store.rows.scan(Space::kTally, {}, {}, [](ByteView name, ByteView value) {
      CHECK((name == "u" || (name == "g" && value == ByteView("\0", 1))));  // of the type index
      return true;
    });
  }
}

TEST_CASE("list index: a push or pop on a long list writes little more than three rows") {
  TableStore store;
  for (int i = 0; i < 20'000; ++i) store.run({"rpush", "k", "v"});
  build_type_index(store.rows);
  const std::uint64_t before = store.rows.changes();
  for (int i = 0; i < 500; ++i) {
    store.run({"lpush", "k", "v"});
    store.run({"rpop", "k"});
  }
  CHECK(store.rows.changes() - before < 3'300);  // the element, the tally and the ends
}

}  // namespace capstan::test
