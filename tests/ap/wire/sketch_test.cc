#include "ap/wire/sketch.h"

#include <doctest/doctest.h>

#include <algorithm>

#include "core/util/random.h"

namespace capstan::ap {
namespace {

using Items = std::vector<SketchItem>;

std::vector<Symbol> symbols_of(const Items& items, std::size_t first, std::size_t last) {
  std::vector<Symbol> out(last - first);
  for (const SketchItem& item : items) add_to(out, first, item);
  return out;
}

Items draw(Rng& rng, std::size_t count) {
  Items out;
  for (std::size_t i = 0; i < count; ++i) out.push_back({rng.next(), rng.next()});
  return out;
}

}  // namespace

TEST_CASE("sketch: what only one side has is found with few symbols, however much both have") {
  Rng rng(7);
  for (const std::size_t differ : {0u, 1u, 2u, 10u, 100u, 3000u}) {
    const Items both = draw(rng, 5000);
    Items a = both, b = both, only = draw(rng, differ);
    for (std::size_t i = 0; i < differ; ++i) (i % 3 == 0 ? a : b).push_back(only[i]);
    std::vector<Symbol> difference;
    std::optional<Items> found;
    while (!found) {
      const std::size_t first = difference.size(), last = first + 1 + first / 8;
      std::vector<Symbol> more = symbols_of(a, first, last);
      subtract(more, symbols_of(b, first, last));
      difference.insert(difference.end(), more.begin(), more.end());
      REQUIRE(difference.size() <= 20 + 2 * differ);
      found = decode(difference);
    }
    std::ranges::sort(only);
    std::ranges::sort(*found);
    CHECK(*found == only);
  }
}

TEST_CASE("sketch: symbols that nobody made honestly name nothing, and end") {
  Rng rng(9);
  for (int round = 0; round < 200; ++round) {
    std::vector<Symbol> some = symbols_of(draw(rng, rng.below(60)), 0, 100);
    for (std::uint64_t i = 0; i <= rng.below(5); ++i) {
      Symbol& hit = some[rng.below(some.size())];
      // One that names an item which is in no other symbol: taken out, it appears everywhere else.
      hit = rng.chance(0.5) ? symbols_of(draw(rng, 1), 0, 1)[0] : Symbol{rng.next(), 0, 0, 1};
    }
    CHECK(!decode(some));
  }
}

}  // namespace capstan::ap
