#include <doctest/doctest.h>

#include <algorithm>
#include <string>

#include "tests/cp/state/pages/tree_model.h"

namespace capstan::test {

TEST_CASE("page tree: entries, ranks and walks are those of a map") {
  for (std::uint64_t seed = 0; seed < 16; ++seed) {
    CAPTURE(seed);
    CHECK(page_tree_matches_model(seed));
  }
}

TEST_CASE("page tree: a queue fills its pages from either end") {
  for (const int direction : {1, -1}) {
    TreeModel both(1400);
    for (int i = 0; i < 20'000; ++i) both.put(std::to_string(500'000 + direction * i), "123456");
    both.reopen();
    const std::vector<std::size_t> rows = both.row_sizes();
    CHECK(rows.size() <= 205);  // 100 entries fit a page
    CHECK(std::ranges::max(rows) <= 1401);
  }
}

TEST_CASE("page tree: pages are joined when most of their entries go") {
  TreeModel both(1400);
  for (int i = 0; i < 20'000; ++i) both.put(std::to_string(500'000 + i), "123456");
  for (int i = 0; i < 20'000; ++i) {
    if (i % 20 != 0) both.erase(std::to_string(500'000 + i));
  }
  both.reopen();
  CHECK(both.row_sizes().size() <= 50);
  CHECK(both.agrees_around("510000", 1'000));
}

TEST_CASE("page tree: a change survives the release of the other pages") {
  TreeModel both(1400);
  for (int i = 0; i < 10'000; ++i) both.put(std::to_string(i), std::string(500, 'v'));
  both.reopen();
  for (int i = 0; i < 10'000; ++i) {
    both.tree.release_pages();
    REQUIRE((i % 100 == 0 ? both.put(std::to_string(i), "new") : both.erase("x")));
    REQUIRE(both.tree.find(std::to_string(i)));
  }
  both.reopen();
  CHECK(both.agrees_around("", 10'000));
}

}  // namespace capstan::test
