// Retries that must back off. Each scenario returns whether they came at the expected times.
#pragma once

#include <doctest/doctest.h>

#include <algorithm>
#include <memory>
#include <string>
#include <variant>
#include <vector>

#include "cp/engine/leader_transfer.h"
#include "cp/engine/proposals.h"
#include "tests/cp/engine/rig.h"

namespace capstan::test {

// The leadership returns to a degraded member every second.
inline bool handovers_back_off() {
  LeaderRig rig;
  cp::LeaderTransfer transfer(rig.ctx, rig.members);
  const auto hands_over = [&] {
    std::destroy_at(&rig.raft);
    new (&rig.raft) cp::Raft(established_leader({.term = 2, .named = true}));
    transfer.tick(true);
    const bool has_told = std::ranges::any_of(rig.raft.take_ready().send_now, [](const auto& out) {
      return std::holds_alternative<cp::TimeoutNow>(out.message.body);
    });
    if (has_told) rig.follow(3);
    transfer.tick(true);
    return has_told;
  };
  std::vector<int> seconds;
  for (int second = 0; second < 30; ++second, rig.pass(kSecond)) {
    if (hands_over()) seconds.push_back(second);
  }
  transfer.tick(false);
  CHECK(hands_over());  // for a new fault
  return seconds == std::vector{0, 4, 12, 28};
}

// The leader answers neither a small Forward nor a large one. Only the large one backs off.
inline bool large_forward_backs_off() {
  using namespace cp;
  FollowerRig rig;
  LeaseClock leases(rig.ctx);
  Reconfiguration reconfiguration(rig.ctx, rig.members, rig.quorum);
  Proposals proposals(rig.ctx, rig.quorum, leases, reconfiguration);
  for (const std::size_t bytes : {std::size_t{1}, kRequestBytesMax - 100}) {
    Request put = request_of(PutRequest{"k", std::string(bytes, 'v')});
    REQUIRE(!proposals.add(put, {}, {}, rig.client()));
  }
  rig.follow(2);
  proposals.forward(false);
  REQUIRE(rig.take<Forward>().size() == 2);
  std::vector<int> with_both;
  for (int interval = 1; interval <= 30; ++interval) {
    rig.pass(kResendAfter);
    proposals.resend(false);
    const std::size_t repeated = rig.take<Forward>().size();
    CHECK((repeated == 1 || repeated == 2));
    if (repeated == 2) with_both.push_back(interval);
  }
  return with_both == std::vector{2, 6, 14, 30};
}

}  // namespace capstan::test
