#include "cp/engine/quorum_monitor.h"

#include <doctest/doctest.h>

#include "tests/cp/engine/rig.h"

namespace capstan::cp {
namespace {

TEST_CASE_FIXTURE(test::FollowerRig, "quorum monitor: a stuck election and a lost quorum differ") {
  for (int timeouts = 0; timeouts <= 3; ++timeouts) {
    quorum.on_message(test::k2);
    quorum.tick();
    CHECK(quorum.unavailable() == (timeouts == 3));
    pass(config.election_timeout);
  }
  CHECK(quorum.refusal("").reason == Reason::kNoLeader);
  quorum.tick();
  CHECK(quorum.refusal("").detail.contains("no quorum. n1 reaches 1 of 3 voters (needs 2)"));
}

}  // namespace
}  // namespace capstan::cp
