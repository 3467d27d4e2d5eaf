#include "tests/crdt/key/scenarios.h"

#include <doctest/doctest.h>

#include <string>

namespace capstan::key_test {

TEST_CASE("key: every directed history reads as documented") {
  for (const Scenario& scenario : scenarios()) {
    INFO(std::string(scenario.name));
    CHECK(scenario.run() == "");
  }
}

}  // namespace capstan::key_test
