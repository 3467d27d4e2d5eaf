#include "tests/crdt/key/scenarios.h"

#include <doctest/doctest.h>

#include <string>

#include "tests/crdt/key/transfers.h"

namespace capstan::key_test {

TEST_CASE("key: every directed history reads as documented") {
  for (const Scenario& scenario : scenarios()) {
    INFO(std::string(scenario.name));
    CHECK(scenario.run() == "");
  }
}

TEST_CASE("key: a reserved delta stays acceptable") {
  CHECK(increment_follows_reserved_expiry() == "");
  CHECK(delta_overtakes_reserved_key() == "");
  CHECK(expiry_follows_reserved_renewal() == "");
}

TEST_CASE("key: the last part of a state expires only what our side had seen") {
  CHECK(parts_meet_passed_deadline() == "");
}

TEST_CASE("key: a delta carries a repair that has left no dot in its cell") {
  CHECK(repair_reaches_peer() == "");
}

}  // namespace capstan::key_test
