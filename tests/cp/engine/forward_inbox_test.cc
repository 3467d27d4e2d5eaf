#include "cp/engine/forward_inbox.h"

#include <doctest/doctest.h>

#include <string>

#include "tests/cp/engine/rig.h"

namespace capstan::cp {
namespace {

TEST_CASE_FIXTURE(test::LeaderRig,
                  "forward inbox: a number is accepted once, and only in its term") {
  const SpaceMonitor space(ctx, members, quorum, log);
  LeaseClock leases(ctx);
  Reconfiguration reconfiguration(ctx, members, quorum);
  ForwardInbox inbox(ctx, space, leases, reconfiguration);
  const Actor origin = test::life_of(test::k2);
  const std::string put = encode_command({origin, {1}}, "", PutRequest{"k", "v"});
  inbox.on_forward(test::k2, {1}, {origin, 1, {put}});
  for (int i = 0; i < 2; ++i) inbox.on_forward(test::k2, {2}, {origin, 2, {put}});
  inbox.on_forward(test::k2, {2}, {origin, 3, {put, "no command"}});
  CHECK(inbox.accepted().size() == 1);
  CHECK(take<ForwardRefused>().at(0).number == 3);
}

}  // namespace
}  // namespace capstan::cp
