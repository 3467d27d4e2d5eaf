// Which pipelined reads a session offers as confirmed by an earlier read.
#include <doctest/doctest.h>

#include <deque>
#include <string>
#include <utility>

#include "tests/net/resp/resp_script.h"

namespace capstan::net {
namespace {

// A batch returns the key as its value, and a request finds no value.
struct RoundScript : RespScript {
  RoundScript() {
    handler.execute = [this](const Request&, Answer answer) {
      waiting.push_back(std::move(answer));
    };
    handler.execute_batch = [](const Caller&, Epoch, CommandBatch& batch) {
      while (batch.confirmed_at() && batch.next() != nullptr) {
        batch.get_result(batch.next()->key());
      }
    };
  }

  std::string answer(ConsistencyLevel level = ConsistencyLevel::kLinearizable,
                     Reply reply = succeeded(RangeResult())) {
    reply.mode = Mode::kCp;
    reply.level = level;
    waiting.front()(std::move(reply));
    waiting.pop_front();
    return hear();
  }

  std::deque<Answer> waiting;
};

}  // namespace

TEST_CASE_FIXTURE(RoundScript, "read round: it confirms only the reads that arrived before it") {
  CHECK(say("get a\r\nget b\r\nget c").empty());
  REQUIRE(waiting.size() == 1);
  CHECK(answer() == "$-1\r\n$1\r\nb\r\n$1\r\nc\r\n");
  CHECK(say("get d").empty());
  CHECK(answer() == "$-1\r\n");

  say("get a\r\nget b");
  say("get c");
  REQUIRE(waiting.size() == 3);
  for (int i = 0; i < 3; ++i) CHECK(answer() == "$-1\r\n");
}

TEST_CASE_FIXTURE(RoundScript, "read round: it ends at the next other command") {
  say("get a\r\nget b\r\nping\r\nget c");
  CHECK(answer() == "$-1\r\n$1\r\nb\r\n+PONG\r\n");
  CHECK(waiting.size() == 1);
}

TEST_CASE_FIXTURE(RoundScript, "read round: without a confirmation, the others start together") {
  say("get a\r\nget b\r\nget c");
  SUBCASE("a weaker level") { CHECK(answer(ConsistencyLevel::kLocal) == "$-1\r\n"); }
  SUBCASE("a refusal") {
    CHECK(answer(ConsistencyLevel::kLinearizable, refused(Reason::kNoQuorum, "no")) ==
          "-CLUSTERDOWN no\r\n");
  }
  CHECK(waiting.size() == 2);
}

TEST_CASE_FIXTURE(RoundScript, "read round: no read waits if one would need a second round") {
  say("get a\r\nget b\r\nmget c d");
  CHECK(waiting.size() == 3);
}

}  // namespace capstan::net
