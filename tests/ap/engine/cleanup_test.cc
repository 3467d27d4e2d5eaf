#include <doctest/doctest.h>

#include "tests/ap/engine/cleanup_scenarios.h"

namespace capstan::ap::test {

TEST_CASE("ap clean-up: a removal of a reused element stays in force") {
  for (const SlotType& type : kSlotTypes) {
    for (const std::size_t first_writer : {0UZ, 1UZ}) {
      INFO(type.add, " first on node ", first_writer);
      CHECK(removal_meets_cleanup(type, first_writer) == "");
    }
  }
}

TEST_CASE("ap clean-up: nothing remains if every write has a TTL") {
  for (const SlotType& type : kSlotTypes) {
    INFO(type.add);
    CHECK(deadline_meets_cleanup(type) == "");
  }
}

TEST_CASE("ap clean-up: the second window keeps its value") {
  for (const SlotType& type : kSlotTypes) {
    for (const std::size_t first_writer : {0UZ, 1UZ}) {
      INFO(type.add, " first on node ", first_writer);
      ReusedKeys keys(type);
      keys.world.crash(2);
      keys.expire_first_window(first_writer);
      keys.send(0, type.add, 0);
      keys.send(0, type.add, ReusedKeys::kKeys);  // the model has no first window
      keys.world.start(2);
      keys.world.run(8 * kSecondTicks);
      CHECK(keys.world.run_until_equal(kSecondTicks) >= 0);
      for (std::size_t node = 0; node < 3; ++node) {
        CHECK(keys.send(node, type.read, 0) == keys.send(node, type.read, ReusedKeys::kKeys));
        CHECK(keys.world.status(node).tombstones == 0);
      }
    }
  }
}

}  // namespace capstan::ap::test
