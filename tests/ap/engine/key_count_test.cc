// The key counts of an AP status, which INFO and DBSIZE report.
#include <doctest/doctest.h>

#include <cstddef>
#include <cstdint>
#include <string>
#include <vector>

#include "datatypes/databases.h"
#include "tests/ap/engine/engine_world.h"
#include "tests/ap/engine/redis_text.h"

namespace capstan::ap::test {
namespace {

// The number of all keys, and of those in databases 1 and 2.
std::vector<std::uint64_t> key_counts(EngineWorld& world) {
  StatusResult status = world.status(0);
  status.databases.resize(3);
  return {status.keys, status.databases[1].keys, status.databases[2].keys};
}

}  // namespace

TEST_CASE("ap key counts: a long command hides no acknowledged write") {
  const std::string& one = database_prefix(1);
  const std::string& two = database_prefix(2);
  struct Step {
    std::string writes;
    std::vector<std::uint64_t> counts;
  };
  const std::vector<Step> steps{{"set " + one + "a 1; set " + one + "b 1", {4, 2, 1}},
                                {"del " + one + "a; hset " + two + "h f v; set k 1", {5, 1, 2}},
                                {"del " + two + "large", {4, 1, 1}},
                                {"del " + one + "b; del " + two + "h", {2, 0, 0}}};
  for (std::size_t last = 0; last < steps.size(); ++last) {
    for (const bool asks_earlier : {false, true}) {
      INFO(steps[last].writes, ", ", asks_earlier);
      EngineWorld world(1);
      fill_set(world, 0, "s", 3000);
      fill_set(world, 0, two + "large", 3000);
      for (std::size_t i = 0; i <= last; ++i) {
        if (asks_earlier) key_counts(world);
        redis(world, 0, steps[i].writes);
      }
      world.slow_jobs(0, true);
      world.submit(0, redis_txn("copy s a replace; copy s b replace"));
      REQUIRE(world.engine(0).busy());
      CHECK(key_counts(world) == steps[last].counts);
    }
  }
}

}  // namespace capstan::ap::test
