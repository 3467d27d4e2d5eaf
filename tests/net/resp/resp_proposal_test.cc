// The replies of CP writes that are proposed together.
#include <doctest/doctest.h>

#include <deque>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "tests/net/resp/resp_script.h"

namespace capstan::net {
namespace {

struct ProposalScript : RespScript {
  ProposalScript() {
    handler.execute = [this](const Request&, Answer answer) { reads.push_back(std::move(answer)); };
    handler.can_order = [](ByteView) { return true; };
    handler.execute_batch = [this](const Caller&, Epoch, CommandBatch& batch) {
      if (!batch.begins_with_write()) {
        while (batch.confirmed_at() && batch.next() != nullptr &&
               batch.next()->kind == BorrowedCommand::Kind::kGet) {
          batch.get_result("batched");
        }
        return;
      }
      follows.push_back(batch.follows_write());
      while (batch.next() != nullptr) batch.defer_result();
      proposals.push_back(batch.finish_proposal());
    };
  }

  // kNone stands for a success.
  std::string apply(const std::vector<Reason>& reasons) {
    std::vector<ProposedResult> results(reasons.size());
    for (std::size_t at = 0; at < reasons.size(); ++at) {
      results[at].value.value = static_cast<std::int64_t>(at);
      if (reasons[at] == Reason::kNone) continue;
      results[at].failure = std::make_unique<Reply>(refused(reasons[at], "no"));
    }
    proposals.front()(Reply(), results);
    proposals.pop_front();
    return hear();
  }

  std::deque<Answer> reads;
  std::deque<ProposalAnswer> proposals;
  std::vector<bool> follows;
};

}  // namespace

TEST_CASE_FIXTURE(ProposalScript, "proposal: each write gets its own reply, in order") {
  using enum Reason;
  CHECK(say("set a 1\r\nincr a\r\nincr a").empty());
  CHECK(say("incr b").empty());
  CHECK(session->requests_in_flight() == 4);
  CHECK(follows == std::vector{false, true});
  std::swap(proposals.front(), proposals.back());
  CHECK(apply({kNone}).empty());
  CHECK(apply({kNone, kNoQuorum, kNone}) == "+OK\r\n-CLUSTERDOWN no\r\n:2\r\n:0\r\n");
  CHECK(session->requests_in_flight() == 0);
}

TEST_CASE_FIXTURE(ProposalScript, "proposal: a failover ends the connection at the failed write") {
  using enum Reason;
  options.redis_failover = true;
  session = make_resp_session(context, [] {});
  say("incr a\r\nincr a\r\nincr a\r\nincr a");
  CHECK(apply({kNone, kNoSpace, kNoQuorum, kNone}) == ":0\r\n-OOM no\r\n");
  CHECK(session->finished());
}

TEST_CASE_FIXTURE(ProposalScript, "proposal: it ends the read round before it") {
  say("get a\r\nget b\r\nset a 1\r\nget a");
  Reply confirmed = succeeded(RangeResult());
  confirmed.level = ConsistencyLevel::kLinearizable;
  reads.front()(std::move(confirmed));
  CHECK(hear() == "$-1\r\n$7\r\nbatched\r\n");
  CHECK(proposals.size() == 1);
  CHECK(reads.size() == 2);
}

TEST_CASE_FIXTURE(ProposalScript, "proposal: its answer may follow the end of the connection") {
  say("incr a");
  session = make_resp_session(context, [] {});
  CHECK(apply({Reason::kNone}).empty());
}

}  // namespace capstan::net
