#include "cp/engine/leader_transfer.h"

#include <doctest/doctest.h>

#include <algorithm>
#include <memory>
#include <variant>
#include <vector>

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

TEST_CASE_FIXTURE(test::LeaderRig, "leader transfer: it backs off if the leadership returns") {
  LeaderTransfer transfer(ctx, members);
  const auto hands_over = [&] {
    std::destroy_at(&raft);
    new (&raft) Raft(test::established_leader({.term = 2, .named = true}));
    transfer.tick(true);
    const bool has_told = std::ranges::any_of(raft.take_ready().send_now, [](const auto& out) {
      return std::holds_alternative<TimeoutNow>(out.message.body);
    });
    if (has_told) follow(3);
    transfer.tick(true);
    return has_told;
  };
  std::vector<int> seconds;
  for (int second = 0; second < 30; ++second, pass(kSecond)) {
    if (hands_over()) seconds.push_back(second);
  }
  CHECK(seconds == std::vector{0, 4, 12, 28});
  transfer.tick(false);
  CHECK(hands_over());  // for a new fault
}

}  // namespace
}  // namespace capstan::cp
