// Each scenario of tests/sim/slow_link_scenarios.h fails without its rule. They hold with the rules
// in tests/sim/slow_link_test.cc.
#include <doctest/doctest.h>

#include <functional>
#include <string>

#include "ap/engine/mutants.h"
#include "ap/wire/mutants.h"
#include "core/util/mutants.h"
#include "cp/raft/mutants.h"
#include "net/peer/channel.h"
#include "net/peer/mutants.h"
#include "node/machine/mutants.h"
#include "tests/sim/slow_link_scenarios.h"

namespace capstan::sim {
namespace {

using Scenario = std::function<std::string()>;

void check_needs_rule(const std::function<void(bool)>& plant, const Scenario& scenario, int line) {
  CAPTURE(line);
  CHECK(scenario() == "");
  plant(true);
  CHECK(scenario() != "");
  plant(false);
}
void check_needs_rule(bool& mutant, const Scenario& scenario, int line = __builtin_LINE()) {
  check_needs_rule([&](bool is_planted) { mutant = is_planted; }, scenario, line);
}
void check_needs_rule(cp::Mutant mutant, const Scenario& scenario, int line = __builtin_LINE()) {
  check_needs_rule(
      [&](bool is_planted) { cp::Mutants::set(is_planted ? static_cast<int>(mutant) : 0); },
      scenario, line);
}

Scenario backlog(const SlowLink& link, LinkEvent event = LinkEvent::kPartition) {
  return [=] { return backlog_crosses(link, event); };
}

// The receiver's timer must not run while a stream waits for the window.
std::string waiting_stream_is_known() {
  net::Channel receiver({}, nullptr);
  net::Channel sender({}, [&](net::FrameKind kind, const std::string& payload) {
    if (kind == net::FrameKind::kFragment) REQUIRE(receiver.on_fragment(payload));
  });
  const StreamId waiting{{}, StreamKind::kSyncReplies};
  sender.send({{}, StreamKind::kPushes}, net::FrameKind::kAp, std::string(100'000, 'x'), 0);
  sender.send(waiting, net::FrameKind::kAp, "slice", 0);
  return receiver.stream(waiting, 0).arriving ? "" : "the stream looks silent";
}

constexpr SlowLink kTwoZones{.nodes = 6, .zones = true};
constexpr SlowLink kHugeValue{.backlog_bytes = 1'500'000, .value_bytes = 1'500'000};

TEST_CASE("slow link mutants: the channel fills its link, and keeps the queue short") {
  namespace rule = net::mutants;
  check_needs_rule(rule::window_never_grows,
                   backlog({.bytes_per_second = 1'250'000, .round_trip = 80 * kMillisecond}));
  check_needs_rule(rule::window_never_shrinks, link_becomes_slower);
  check_needs_rule(rule::window_outlives_link, link_returns_slower);
  check_needs_rule(rule::path_delay_kept, path_becomes_longer);
  check_needs_rule(rule::any_delay_is_path,
                   backlog({.nodes = 6, .backlog_bytes = 1'000'000}, LinkEvent::kBurst));
  check_needs_rule(rule::reverse_queue_counted,
                   [] { return backlogs_cross_both_ways({.zones = true}); });
  check_needs_rule(rule::messages_unsplit, backlog(kHugeValue));
  check_needs_rule(rule::streams_unannounced, waiting_stream_is_known);
  check_needs_rule(rule::streams_in_sequence, keyspaces_share_link);
}

TEST_CASE("slow link mutants: a transfer sends its data once") {
  check_needs_rule(capstan::mutants::timer_runs_in_transit, backlog(kHugeValue));
  check_needs_rule(capstan::mutants::message_size_fixed,
                   [] { return backlog_crosses_failing_link({}); });
  check_needs_rule(cp::Mutant::kHeartbeatReportsQueued,
                   backlog({.mode = Mode::kCp}, LinkEvent::kBurst));
  check_needs_rule(cp::Mutant::kRetryJoinsQueue, append_is_lost_before_queue);
  check_needs_rule(cp::Mutant::kReadRoundsUnlimited, [] { return reads_share_messages(0); });
  check_needs_rule(cp::Mutant::kReadRequestsUnlimited, [] { return reads_share_messages(1); });
  for (const int node : {0, 1}) {
    check_needs_rule(cp::Mutant::kRetriesFillLink, [=] { return impatient_client_retries(node); });
  }
  check_needs_rule(ap::mutants::member_list_repeated, member_list_crosses_once);
  check_needs_rule(ap::mutants::arriving_pushes_pulled, backlog({}, LinkEvent::kBurst));
  check_needs_rule(ap::mutants::stalled_pushes_pulled,
                   backlog({.stall = 220 * kMillisecond}, LinkEvent::kBurst));
  check_needs_rule(
      ap::mutants::pushes_follow_gap,
      backlog({.bytes_per_second = 1'250'000, .backlog_bytes = 26'000'000, .value_bytes = 20'000},
              LinkEvent::kBurst));
  check_needs_rule(node::mutants::fence_ignores_links, [] { return switch_crosses({}); });
}

TEST_CASE("slow link mutants: data crosses between two zones once") {
  namespace rule = ap::mutants;
  check_needs_rule(rule::zones_pushed_directly, writes_cross_once);
  check_needs_rule(rule::remote_heartbeats_unpaced, writes_cross_once);
  check_needs_rule(rule::every_member_pulls_across, backlog(kTwoZones));
  check_needs_rule(rule::recovery_polls_unpaced, backlog(kTwoZones, LinkEvent::kNewDisk));
  check_needs_rule(rule::gateway_assumed_linked, [] { return gateway_is_lost(false); });
}

}  // namespace
}  // namespace capstan::sim
