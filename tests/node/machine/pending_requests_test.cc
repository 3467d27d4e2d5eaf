#include "node/machine/pending_requests.h"

#include <doctest/doctest.h>

#include "node/server/request_metrics.h"

namespace capstan::node {

TEST_CASE("pending requests: each limit refuses a request until another one is released") {
  constexpr std::size_t kMiB = 1 << 20;
  EngineConfig config;
  config.name = "n1";
  PendingRequests pending(config, {.requests = 2, .bytes = 4 * kMiB});
  PendingRequests::Ticket first, second;
  pending.admit(first, 3 * kMiB);
  CHECK(!pending.has_room(kMiB + 1));
  CHECK(pending.overloaded().detail.starts_with("refused: 3 MiB of requests are"));
  pending.admit(second, kMiB);
  CHECK(!pending.has_room(0));
  CHECK(pending.overloaded().detail.starts_with("refused: 2 requests are pending on n1."));
  pending.release(first, Outcome::kOk);
  CHECK(pending.size() == 1);
  CHECK(pending.has_room(3 * kMiB));
}

TEST_CASE("pending requests: the reads of a batch end at once, and its writes share an outcome") {
  const EngineConfig config;
  const KeyspaceRules rules(Mode::kAp);
  PendingRequests pending(config, {.requests = 10, .bytes = 100});
  RequestMetrics metrics;
  BatchTickets batch(pending, {{}, &metrics, Mode::kAp, rules.own().epoch});
  batch.add({BorrowedCommand::Kind::kGet}, false, 1);
  for (int i = 0; i < 3; ++i) batch.add({BorrowedCommand::Kind::kPut}, true, 1);
  REQUIRE(batch.begin(rules.own()));
  Reply reply;
  batch.complete(false, reply, 0, rules);
  CHECK(reply.epoch == rules.own().epoch);
  CHECK(pending.size() == 3);
  CHECK(metrics.totals().pending_writes == 3);

  reply.outcome = Outcome::kUnknown;
  batch.complete(true, reply, 0, rules);
  CHECK(pending.size() == 0);
  CHECK(metrics.totals().pending_writes == 0);
  CHECK(metrics.totals().unknown == 3);
  KeyspacesResult counts{rules.all()};
  pending.writes().describe(rules, counts);
  CHECK(counts.writes.at(0)[static_cast<std::size_t>(Outcome::kUnknown)] == 3);
}

}  // namespace capstan::node
