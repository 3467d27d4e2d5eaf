#include "cp/engine/leader_transfer.h"

#include <doctest/doctest.h>

#include "tests/cp/engine/backoff_scenarios.h"
#include "tests/cp/engine/rig.h"

namespace capstan::cp {
namespace {

TEST_CASE_FIXTURE(test::LeaderRig,
                  "leader transfer: one runs at a time, and a slow one is unknown") {
  LeaderTransfer transfer(ctx, members);
  CHECK(transfer.request({9}, client()).value().reason == Reason::kBadTransferee);
  CHECK(!transfer.request(test::k3, client()));
  CHECK(transfer.request(test::k3, client()).value().reason == Reason::kOverloaded);
  transfer.poll();
  CHECK(replies.empty());
  pass(3 * kSecond);
  transfer.poll();
  CHECK(replies.at(0).outcome == Outcome::kUnknown);
}

TEST_CASE("leader transfer: it backs off if the leadership returns") {
  CHECK(test::handovers_back_off());
}

}  // namespace
}  // namespace capstan::cp
