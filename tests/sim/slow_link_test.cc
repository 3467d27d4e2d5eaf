// Every transfer ends and sends its data about once (docs/regions.md), in virtual time.
#include <doctest/doctest.h>

#include <cstdint>
#include <string>

#include "tests/sim/slow_link_scenarios.h"

namespace capstan::sim {
namespace {

void check_all_links(SlowLink link) {
  for (const std::uint64_t megabits : {1U, 10U, 100U}) {
    for (const Micros round_trip : {Micros{0}, 80 * kMillisecond}) {
      for (const LinkEvent event : kLinkEvents) {
        CAPTURE(megabits);
        CAPTURE(round_trip);
        CAPTURE(event);
        link.bytes_per_second = megabits * 125'000;
        link.round_trip = round_trip;
        CHECK(backlog_crosses(link, event) == "");
      }
    }
  }
}

TEST_CASE("slow link: an AP backlog reaches one far node") { check_all_links({}); }

TEST_CASE("slow link: an AP backlog crosses once between two zones") {
  check_all_links({.nodes = 6, .zones = true});
}

TEST_CASE("slow link: an AP backlog reaches three far nodes without zones") {
  check_all_links({.nodes = 6, .backlog_bytes = 1'000'000});
}

TEST_CASE("slow link: a CP backlog arrives from memory and from the disk") {
  check_all_links({.mode = Mode::kCp});
  check_all_links({.mode = Mode::kCp, .log_window_bytes = 0});
}

TEST_CASE("slow link: a burst beyond all windows and buffers crosses about once") {
  for (const Mode mode : {Mode::kAp, Mode::kCp}) {
    CAPTURE(mode);
    CHECK(backlog_crosses({.mode = mode,
                           .bytes_per_second = 3'750'000,
                           .backlog_bytes = 40'000'000,
                           .value_bytes = 20'000},
                          LinkEvent::kBurst) == "");
  }
}

TEST_CASE("slow link: a value may take longer than every timeout") {
  for (const Mode mode : {Mode::kAp, Mode::kCp}) {
    for (const LinkEvent event : kLinkEvents) {
      CAPTURE(mode);
      CAPTURE(event);
      CHECK(backlog_crosses({.mode = mode, .backlog_bytes = 1'500'000, .value_bytes = 1'500'000},
                            event) == "");
    }
  }
}

TEST_CASE("slow link: a transfer resumes after each outage") {
  CHECK(backlog_crosses_failing_link({}) == "");
  CHECK(backlog_crosses_failing_link({.nodes = 6, .zones = true}) == "");
  CHECK(backlog_crosses_failing_link({.mode = Mode::kCp}) == "");
  CHECK(backlog_crosses_failing_link({.mode = Mode::kCp, .log_window_bytes = 0}) == "");
}

TEST_CASE("slow link: a longer path does not starve a transfer") {
  CHECK(path_becomes_longer() == "");
}

TEST_CASE("slow link: the queue follows a falling capacity") {
  CHECK(link_becomes_slower() == "");
  CHECK(link_returns_slower() == "");
}

TEST_CASE("slow link: a retransmission at the start of a burst does not double it") {
  for (const Micros stall : {120 * kMillisecond, 170 * kMillisecond, 220 * kMillisecond}) {
    CAPTURE(stall);
    CHECK(backlog_crosses({.stall = stall}, LinkEvent::kBurst) == "");
  }
}

TEST_CASE("slow link: a lost append does not double the backlog") {
  CHECK(append_is_lost_before_queue() == "");
}

TEST_CASE("slow link: linearizable reads do not flood it") {
  CHECK(reads_share_messages(0) == "");
  CHECK(reads_share_messages(1) == "");
}

TEST_CASE("slow link: the retries of a client add no load") {
  CHECK(impatient_client_retries(0) == "");
  CHECK(impatient_client_retries(1) == "");
}

TEST_CASE("slow link: two zones heal in both directions at once") {
  for (const int nodes : {3, 6}) {
    for (const Micros round_trip : {Micros{0}, 80 * kMillisecond}) {
      CAPTURE(nodes);
      CAPTURE(round_trip);
      CHECK(backlogs_cross_both_ways({.nodes = nodes, .zones = true, .round_trip = round_trip}) ==
            "");
    }
  }
}

TEST_CASE("slow link: keyspaces take turns") { CHECK(keyspaces_share_link() == ""); }

TEST_CASE("slow link: a mode switch waits for the link, however long that takes") {
  CHECK(switch_crosses({}) == "");
  CHECK(switch_crosses({.mode = Mode::kCp, .round_trip = 80 * kMillisecond}) == "");
  CHECK(switch_crosses({.mode = Mode::kCp, .backlog_bytes = 9'000'000, .value_bytes = 10'000}) ==
        "");
}

TEST_CASE("slow link: a node that is behind reports its backlog and its rate") {
  for (const Mode mode : {Mode::kAp, Mode::kCp}) {
    CAPTURE(mode);
    TwoSites sites({.mode = mode, .backlog_bytes = 5'000'000});
    CHECK(sites.machine(1).describe().catch_up.empty());
    sites.partition();
    sites.write_backlog();
    sites.heal();
    sites.cluster().wait(28 * kSecond);
    const StatusResult status = sites.machine(1).describe();
    REQUIRE(status.catch_up.size() == 1);
    const CatchUpStatus& lag = status.catch_up.front();
    CHECK(lag.bytes_per_second > 100'000);
    CHECK(lag.bytes_per_second < 125'000);
    CHECK(!lag.exceeds_link);
    CHECK(std::ranges::count(status.warnings, node::catch_up_text(status.name, lag)) == 1);
    const Micros asked = sites.now();
    REQUIRE(sites.converges(30 * kSecond));
    CHECK(lag.remaining > (sites.now() - asked) * 2 / 3);
    CHECK(lag.remaining < (sites.now() - asked) * 3 / 2);
    sites.cluster().wait(2 * kSecond);
    CHECK(sites.machine(1).describe().catch_up.empty());
  }
}

TEST_CASE("slow link: a node reports writes that exceed its link, and no others") {
  for (const Mode mode : {Mode::kAp, Mode::kCp}) {
    for (const Micros interval : {4 * kMillisecond, 20 * kMillisecond}) {
      CAPTURE(mode);
      CAPTURE(interval);
      TwoSites sites({.mode = mode});
      for (const Micros end = sites.now() + 12 * kSecond; sites.now() < end;) {
        sites.write();
        sites.cluster().wait(interval);
      }
      const std::vector<CatchUpStatus> lags = sites.machine(1).describe().catch_up;
      REQUIRE(lags.size() == (interval == 4 * kMillisecond ? 1 : 0));
      for (const CatchUpStatus& lag : lags) CHECK(lag.exceeds_link);
      CHECK(sites.converges(30 * kSecond));
    }
  }
}

TEST_CASE("slow link: the report of excess writes is steady with batches and large values") {
  struct Load {
    std::size_t value_bytes;
    int batch;
    Micros interval;
  };
  for (const Load load : {Load{1000, 600, 2 * kSecond}, Load{300'000, 1, kSecond / 2}}) {
    CAPTURE(load.value_bytes);
    TwoSites sites({.value_bytes = load.value_bytes});
    const auto reports_excess = [&] {
      return std::ranges::any_of(sites.machine(1).describe().catch_up,
                                 &CatchUpStatus::exceeds_link);
    };
    for (Micros at = 0; at < 24 * kSecond; at += kSecond / 2) {
      for (int i = 0; i < load.batch && at % load.interval == 0; ++i) sites.write();
      sites.cluster().wait(kSecond / 2);
      if (at >= 8 * kSecond) CHECK(reports_excess());
    }
    sites.cluster().wait(6 * kSecond);
    CHECK(!sites.machine(1).describe().catch_up.empty());
    CHECK(!reports_excess());
  }
}

TEST_CASE("zones: the neighbours of a gateway report that they wait for it") {
  TwoSites sites({.nodes = 6, .zones = true});
  sites.partition();
  sites.write_backlog();
  sites.heal();
  sites.cluster().wait(8 * kSecond);
  int waiting = 0;
  for (const int far : {1, 3, 5}) {
    const StatusResult status = sites.machine(far).describe();
    REQUIRE(status.catch_up.size() == 1);
    const CatchUpStatus& lag = status.catch_up.front();
    const std::string text = node::catch_up_text(status.name, lag);
    CAPTURE(text);
    CHECK(text.contains(lag.awaits_gateway ? "waits for the gateway" : "will have caught up"));
    waiting += lag.awaits_gateway ? 1 : 0;
  }
  CHECK(waiting == 2);
}

TEST_CASE("slow link: a member list crosses once per round trip") {
  CHECK(member_list_crosses_once() == "");
}

TEST_CASE("zones: a write crosses once, and three times without zones") {
  CHECK(writes_cross_once() == "");
  CHECK(steady_crossings({.nodes = 6, .bytes_per_second = 1'250'000}) > 3);
}

TEST_CASE("zones: the loss of a gateway loses no write") {
  CHECK(gateway_is_lost(true) == "");
  CHECK(gateway_is_lost(false) == "");
}

}  // namespace
}  // namespace capstan::sim
