#include "cp/engine/read_executor.h"

#include <doctest/doctest.h>

#include <string>
#include <utility>

#include "tests/cp/engine/rig.h"

namespace capstan::cp {
namespace {

TEST_CASE_FIXTURE(test::FollowerRig,
                  "read executor: reads beyond the work budget wait for a turn") {
  config.request_limits.reply_bytes = 40'000;
  apply(PutRequest{"k", std::string(20'000, 'v')});
  AccessControl access(ctx);
  LeaseClock leases(ctx);
  RangeScheduler ranges(ctx);
  WorkBudget budget(table, config.request_limits);
  ReadExecutor executor(ctx, members, quorum, access, leases, ranges, budget);
  ReadQueue reads(ctx, quorum);
  for (int i = 0; i < 3; ++i) {
    reads.add(test::request_of(RangeRequest{{"k", ""}}), std::move(client()), true);
  }
  executor.run(reads);
  CHECK(replies.size() == 2);
  CHECK(replies.at(0).outcome == Outcome::kOk);
  ctx.installing = true;
  executor.run(reads);
  CHECK(replies.at(2).reason == Reason::kRecovering);
}

}  // namespace
}  // namespace capstan::cp
