// At-least-once list pops, in virtual time.
#include <doctest/doctest.h>

#include "tests/sim/redelivery_scenarios.h"

namespace capstan::sim {

TEST_CASE("redelivery: the next leader returns the unacknowledged elements") {
  CHECK(leader_crashes_during_deliveries() == "");
}

TEST_CASE("redelivery: a switch to AP mode loses no pending element") {
  CHECK(delivery_begins_during_switch() == "");
}

}  // namespace capstan::sim
