// Elements that are drawn (datatypes/data_random.h).
#include <doctest/doctest.h>

#include <set>
#include <string>
#include <vector>

#include "tests/ap/engine/engine_world.h"

namespace capstan::ap::test {

TEST_CASE("random: so many different elements as asked for, also where each name begins the next") {
  EngineWorld world(1);
  constexpr std::size_t kNames = 1100, kDrawn = 60;
  for (std::size_t length = 1; length <= kNames;) {
    std::vector<std::string> add{"sadd", "set"};
    for (int i = 0; i < 100; ++i) add.emplace_back(length++, 'a');
    world.run_data(0, std::move(add));
  }
  for (const char* command : {"srandmember", "spop"}) {
    CAPTURE(command);
    const DataResult drawn = world.run_data(0, {command, "set", "1", std::to_string(kDrawn)});
    std::set<std::string> different;
    for (const DataResult& one : std::get<std::vector<DataResult>>(drawn.value)) {
      different.insert(std::get<std::string>(one.value));
    }
    CHECK(different.size() == kDrawn);
  }
  const DataResult left = world.run_data(0, {"scard", "set"});
  CHECK(std::get<std::int64_t>(left.value) == kNames - kDrawn);
}

}  // namespace capstan::ap::test
