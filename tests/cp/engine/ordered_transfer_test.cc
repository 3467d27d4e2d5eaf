#include <doctest/doctest.h>

#include <algorithm>
#include <cstddef>
#include <string>

#include "tests/cp/engine/distant_member.h"

namespace capstan::test {
namespace {

bool reports(DistantMember& distant, const std::string& text) {
  return std::ranges::any_of(distant.cluster.status(distant.leader).errors,
                             [&](const std::string& error) { return error.contains(text); });
}

TEST_CASE("catch-up: a transfer uses half of the link at 100 ms, and keeps its queue short") {
  for (const bool by_snapshot : {false, true}) {
    for (const std::size_t bandwidth : {500'000U, 5'000'000U, 30'000'000U}) {
      CAPTURE(by_snapshot);
      CAPTURE(bandwidth);
      DistantMember distant({.bytes_per_second = bandwidth,
                             .missed_bytes = 3 * bandwidth,
                             .value_bytes = std::min<std::size_t>(bandwidth / 100, 200'000),
                             .by_snapshot = by_snapshot});
      const Term term = distant.cluster.engine(distant.leader).raft().term();
      CHECK(distant.uses_half_of_the_link());
      CHECK((distant.cluster.disk(distant.member).installs == 1) == by_snapshot);
      CHECK(distant.links.sent_bytes(distant.leader, distant.member) < 3 * bandwidth * 5 / 4);
      CHECK(distant.links.take_longest_wait() < kElectionTimeout);
      CHECK(distant.cluster.engine(distant.member).raft().term() == term);
    }
  }
}

TEST_CASE("catch-up: a transfer finishes although messages are lost") {
  for (const bool by_snapshot : {false, true}) {
    DistantMember distant(
        {.missed_bytes = 5'000'000, .by_snapshot = by_snapshot, .loses_every = 11});
    CHECK(distant.rate() > 0);
    CHECK((distant.cluster.disk(distant.member).installs == 1) == by_snapshot);
  }
}

TEST_CASE("catch-up: a member that the quorum needs is not paced") {
  CHECK(needed_member_is_not_paced());
}

TEST_CASE("catch-up: a member on a local network is paced only while clients write") {
  CHECK(idle_cluster_is_not_paced());
  CHECK(DistantMember({.one_way = 0, .missed_bytes = 20'000'000, .bytes_per_write = 10}).rate() <
        20'000'000);
}

TEST_CASE("catch-up: the leader keeps its office while commits wait for a snapshot") {
  DistantMember::Options options = kSnapshotUnderLoad;
  options.missed_bytes = 6'000'000;
  options.needed = true;
  DistantMember distant(options);
  for (int i = 0; i < 400; ++i) distant.tick();
  CHECK(reports(distant, "which is catching up"));
  const Term term = distant.cluster.engine(distant.leader).raft().term();
  CHECK(distant.needs_one_snapshot());
  CHECK(distant.cluster.engine(distant.leader).raft().term() == term);
}

TEST_CASE("catch-up: a log catch-up reports its progress") {
  DistantMember distant({.missed_bytes = 10'000'000});
  for (int i = 0; i < 80; ++i) distant.tick();
  const auto transfer =
      distant.cluster.engine(distant.member).incoming_transfer().value_or(cp::Engine::Transfer{});
  CHECK(transfer.done_bytes > 0);
  CHECK(transfer.total_bytes > 9'900'000);
  CHECK(transfer.total_bytes < 10'200'000);
}

TEST_CASE("retention: one snapshot is enough while writes continue, and then the log is freed") {
  DistantMember distant(kSnapshotUnderLoad);
  CHECK(distant.needs_one_snapshot());
  CHECK(!reports(distant, "cannot keep"));
  distant.cluster.transport.reset();
  CHECK(distant.cluster.run_until(
      [&] { return distant.cluster.disk(distant.leader).retained == 0; }));
}

TEST_CASE("retention: a member that has acknowledged every read so far needs no snapshot") {
  CHECK(prompt_member_needs_no_snapshot());
}

TEST_CASE("retention: the limit is reported until the member has caught up") {
  DistantMember::Options options = kSnapshotUnderLoad;
  options.retention_bytes = 0;  // the size of the data is the limit then
  options.bytes_per_write = 20'000;
  DistantMember distant(options);
  for (int i = 0; i < 250; ++i) distant.tick();
  CHECK(reports(distant, "exceeds the limit"));
  CHECK(distant.cluster.disk(distant.leader).retained == 0);
  distant.cluster.transport.reset();
  CHECK(distant.cluster.run_until([&] { return !reports(distant, "cannot keep"); }));
  CHECK(distant.cluster.run_until([&] { return same_state(distant.cluster); }));
}

}  // namespace
}  // namespace capstan::test
