#include <doctest/doctest.h>

#include <map>
#include <optional>
#include <string>

#include "core/storage/memory_base.h"
#include "core/storage/table.h"
#include "core/util/random.h"

namespace capstan {

TEST_CASE("recent reads: a table equals a map across checkpoints and rollbacks") {
  MemoryBase base;
  Table table(base);
  table.cache_recent_reads();
  std::map<std::pair<Space, std::string>, std::optional<std::string>> model;
  Rng rng(1);
  for (int step = 0; step < 20'000; ++step) {
    const Space space = rng.chance(0.5) ? Space::kCell : Space::kTally;
    const std::string key = std::to_string(rng.below(3));
    std::optional<std::string>& expected = model[{space, key}];
    REQUIRE((table.get(space, key) == expected));
    const std::uint64_t action = rng.below(10);
    if (action == 0) {
      table.put(space, key, expected.emplace(std::to_string(step)));
    } else if (action == 1) {
      table.erase(space, key);
      expected.reset();
    } else if (action == 2) {
      table.set_savepoint();
      table.put(space, key, "trial");
      REQUIRE((table.get(space, key) == "trial"));
      table.roll_back();
    } else if (action < 6 && table.freezing()) {
      table.thaw_done();
    } else if (action < 6) {
      REQUIRE(base.commit(*table.freeze()));
    }
  }
}

}  // namespace capstan
