// The registers of a CP HyperLogLog in blocks.
#include <doctest/doctest.h>

#include <algorithm>
#include <cstdint>
#include <cstdlib>
#include <string>

#include "cp/state/live_rows.h"
#include "datatypes/sketch_elements.h"
#include "tests/cp/state/layout_scenarios.h"

namespace capstan::test {

TEST_CASE("sketch blocks: a block gives back its ranks, whatever their number") {
  Rng rng(1);
  data::RegisterBlock ranks{};
  for (std::size_t used = 1; used <= ranks.size(); ++used) {
    ranks[used * 37 % ranks.size()] =
        static_cast<std::uint8_t>(1 + rng.below(HyperLogLog::kRankMax));
    const std::string element = data::block_element(16'256, ranks);
    CHECK(element.size() == 3 + std::min<std::size_t>(2 * used, 96));
    data::RegisterBlock read{};
    data::each_register(
        element, [&](std::size_t index, std::uint8_t rank) { read.at(index - 16'256) = rank; });
    CHECK(read == ranks);
  }
}

TEST_CASE("sketch blocks: every reply is that of single registers, also for an older sketch") {
  Rng rng(2);
  LayoutStore model, blocks;
  for (LayoutStore* store : {&model, &blocks}) store->upgrade();
  for (int step = 0; step < 1'500; ++step) {
    CAPTURE(step);
    if (step == 300) blocks.upgrade_to_pages();
    if (step > 600 && !blocks.machine.mvcc().live().pages().is_complete()) {
      blocks.machine.move_rows_to_pages(100);
    }
    const auto key = [&] { return std::to_string(rng.below(4)); };
    LayoutStore::Words words{"pfadd", key()};
    for (std::uint64_t left = rng.below(rng.chance(0.03) ? 3'000 : 4); left > 0; --left) {
      words.push_back(std::to_string(rng.below(30'000)));
    }
    if (rng.chance(0.01)) words = {"pfmerge", key(), key()};
    if (rng.chance(0.01)) words = {rng.chance(0.5) ? "copy" : "rename", key(), "3"};
    if (rng.chance(0.1)) words = {"pfcount", key(), key()};
    if (rng.chance(0.2)) words = {"pfcount", key()};
    REQUIRE(flattened(blocks.call(words)) == flattened(model.call(words)));
  }
}

TEST_CASE("sketch blocks: a full HyperLogLog takes less than 16 KB") {
  LayoutStore store;
  store.upgrade_to_pages();
  for (int item = 0; item < 100'000;) {
    LayoutStore::Words add{"pfadd", "visitors"};
    while (add.size() < 1'002) add.push_back(std::to_string(item++));
    store.call(add);
  }
  CHECK(store.bytes(Space::kNow) + store.bytes(Space::kTally) < 16'000);
  const std::int64_t count = std::get<std::int64_t>(store.call({"pfcount", "visitors"}).value);
  CHECK(std::abs(count - 100'000) < 3'000);
}

}  // namespace capstan::test
