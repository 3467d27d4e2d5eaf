#include "cp/engine/proposals.h"

#include <doctest/doctest.h>

#include "tests/cp/engine/backoff_scenarios.h"
#include "tests/cp/engine/rig.h"

namespace capstan::cp {
namespace {

TEST_CASE_FIXTURE(test::FollowerRig, "proposals: a write is offered again only once it is dead") {
  LeaseClock leases(ctx);
  Reconfiguration reconfiguration(ctx, members, quorum);
  Proposals proposals(ctx, quorum, leases, reconfiguration);
  Request put = test::request_of(PutRequest{"k", "v"});
  REQUIRE(!proposals.add(put, {}, {}, client()));
  follow(2);
  proposals.forward(false);
  const Forward first = take<Forward>().at(0);
  follow(3);
  proposals.resend(true);
  proposals.forward(false);
  CHECK(sent.empty());
  proposals.on_new_term_applied({3});
  proposals.forward(false);
  CHECK(take<Forward>().at(0).commands == first.commands);

  REQUIRE(!proposals.add(put, {}, {}, client()));
  pass(kRequestTimeout);
  proposals.tick();
  CHECK(replies.at(0).outcome == Outcome::kUnknown);  // offered
  CHECK(replies.at(1).outcome == Outcome::kFailed);   // still queued
}

TEST_CASE("proposals: a large Forward is repeated later than a small one") {
  CHECK(test::large_forward_backs_off());
}

}  // namespace
}  // namespace capstan::cp
