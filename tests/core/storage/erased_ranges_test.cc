#include "core/storage/erased_ranges.h"

#include <doctest/doctest.h>

#include <algorithm>
#include <map>
#include <string>
#include <utility>
#include <vector>

#include "core/storage/memory_base.h"
#include "core/storage/table.h"
#include "core/util/random.h"

namespace capstan {

TEST_CASE("erased ranges: ranges merge, and a key splits its range") {
  ErasedRanges ranges;
  ranges.add({"b", "d"});
  ranges.add({"f", "h"});
  CHECK(!ranges.find("d"));
  ranges.add({"d", "g"});
  ranges.exclude("e");
  CHECK(!ranges.find("a"));
  CHECK(!ranges.find("e"));
  CHECK(!ranges.find("h"));
  using Bounds = std::pair<std::string, std::string>;
  const auto bounds = [&](ByteView key) {
    const ErasedRanges::Range range = ranges.find(key).value_or(ErasedRanges::Range());
    return Bounds(range.from, range.to);
  };
  CHECK((bounds("b") == Bounds("b", "e")));
  CHECK((bounds("ee") == Bounds(std::string("e\0", 2), "h")));
}

TEST_CASE("erased ranges: scans are those of a std::map, through rollbacks and checkpoints") {
  using Contents = std::vector<std::pair<std::string, std::string>>;
  for (std::uint64_t seed = 1; seed <= 10; ++seed) {
    INFO("seed ", seed);
    Rng rng(seed);
    MemoryBase base;
    Table table(base);
    std::map<std::string, std::string> model;
    const auto key_at = [](std::uint64_t number) { return std::to_string(1000 + number); };
    const auto change_and_scan = [&] {
      const bool erases = rng.chance(0.5);
      const std::uint64_t first = rng.below(120);
      for (std::uint64_t i = rng.below(erases ? 40 : 6); i-- > 0;) {
        const std::string key = key_at(first + i);
        if (erases) {
          table.erase(Space::kOrder, key);
          model.erase(key);
        } else {
          model[key].assign(rng.below(20), static_cast<char>(rng.next()));
          table.put(Space::kOrder, key, model[key]);
        }
      }
      const std::string from = key_at(rng.below(80)), to = key_at(80 + rng.below(80));
      Contents want(model.lower_bound(from), model.lower_bound(to)), got;
      const Visitor collect = [&](ByteView key, ByteView value) {
        got.emplace_back(key, value);
        return true;
      };
      if (rng.chance(0.5)) {
        table.scan(Space::kOrder, from, to, collect);
      } else {
        table.scan_back(Space::kOrder, from, to, collect);
        std::ranges::reverse(want);
      }
      REQUIRE((got == want));
    };
    for (int round = 0; round < 100; ++round) {
      const auto before = model;
      table.set_savepoint();
      for (std::uint64_t i = rng.below(10); i-- > 0;) change_and_scan();
      if (rng.chance(0.5)) {
        table.roll_back();
        model = before;
      } else {
        table.release_savepoint();
      }
      change_and_scan();
      if (!rng.chance(0.1)) continue;
      if (table.freezing()) {
        table.thaw_done();
      } else {
        REQUIRE(base.commit(*table.freeze()));
      }
    }
  }
}

}  // namespace capstan
