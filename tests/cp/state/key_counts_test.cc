#include <doctest/doctest.h>

#include <string>
#include <vector>

#include "tests/cp/state/layout_scenarios.h"

namespace capstan::test {

TEST_CASE("key counts: pages match a model at every revision") {
  for (std::uint64_t seed = 1; seed <= 20; ++seed) {
    CAPTURE(seed);
    CHECK(page_counts_match_model(seed));
  }
}

TEST_CASE("key counts: a page reads a small part of its range while writes continue") {
  constexpr int kCount = 20'000;
  Store store;
  for (int i = 0; i < kCount; ++i) store.put(std::to_string(100'000 + i), "v");
  const auto page_work = [&](int first) {
    const RangeRequest request{
        .range = {std::to_string(100'000 + first), "2"}, .limit = 10, .revision = kCount + 1};
    const std::uint64_t before = store.table.work();
    CHECK(finish_walk(store.mvcc, request, store.mvcc.begin_range(request)).count ==
          kCount - first);
    return store.table.work() - before;
  };
  const std::uint64_t whole = page_work(0);
  for (int page = 1; page <= 20; ++page) {
    for (int i = page; i < kCount; i += 500) store.erase({std::to_string(100'000 + i), ""});
    CHECK(page_work(10 * page) < whole / 10);
  }
}

TEST_CASE("key counts: a range is measured without its values after the upgrade") {
  Store store;
  store.put("a", "older");
  store.mvcc.upgrade();
  store.put("b", std::string(50'000, 'v'));
  store.put("c", "replaced");
  const RangeRequest request{.range = {"a", "z"}};
  Mvcc::RangeWalk walk = store.mvcc.begin_range(request);
  store.put("c", "");
  std::vector<std::size_t> sizes;
  const std::uint64_t before = store.table.work();
  CHECK(store.mvcc.range_slice(request, walk, {}, &sizes).size() == 3);
  CHECK(sizes == std::vector<std::size_t>{5, 50'000, 8});
  CHECK(store.table.work() - before < 10'000);
}

TEST_CASE("key counts: a walk omits the keys that had expired at its start") {
  for (const int expired : {3, 1'023, 1'024, 1'500}) {
    CAPTURE(expired);
    LayoutStore store;
    store.upgrade();
    for (int i = 0; i < expired; ++i) store.call({"set", "k" + std::to_string(i), "v", "px", "5"});
    for (const char* key : {"k1x", "kx", "ky"}) store.call({"set", key, "v", "px", "50"});
    store.set_time(1'010);
    const Mvcc& mvcc = store.machine.mvcc();
    const RangeRequest request{.range = {"k1", "l"}, .limit = 1};
    const Mvcc::RangeWalk walk = mvcc.begin_range(request, 1'010);
    store.set_time(2'000);
    store.expire();
    const RangeResult got = finish_walk(mvcc, request, walk);
    CHECK(got.count == 3);
    CHECK(got.kvs.at(0).key == "k1x");
  }
}

}  // namespace capstan::test
