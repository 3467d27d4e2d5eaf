#include "net/service/leader_waits.h"

#include <doctest/doctest.h>

#include <memory>
#include <string>
#include <vector>

#include "tests/net/http/http_script.h"

namespace capstan::net {
namespace {

struct IsolatedNode : test::HttpScript {
  IsolatedNode() {
    handler.has_leader = false;
    handler.forced = refused(Reason::kNoQuorum, "n1 is isolated.");
  }
  void heal() {
    handler.has_leader = true;
    handler.forced.reset();
  }
  std::string put(const std::string& headers = "") {
    return say("POST /v3/kv/put HTTP/1.1\r\n" + headers + "Content-Length: 14\r\n\r\n" +
               R"({"key":"aw=="})");
  }
  std::string hear_after(Micros time) {
    advance(time);
    return hear();
  }
};

}  // namespace

TEST_CASE("leader waits: a gateway request runs once when the leader returns") {
  IsolatedNode node;
  CHECK(node.put("Capstan-Request-Id: r1\r\n").empty());
  CHECK(node.hear_after(kLeaderWaitTimeout - kSecond).empty());
  CHECK(node.handler.handled == 1);
  node.heal();
  CHECK(test::status_in(node.hear_after(kMillisecond)) == 200);
  CHECK(node.handler.requests.back().request_id == "r1");
  node.advance(kLeaderWaitTimeout);
  CHECK(node.handler.handled == 2);
}

TEST_CASE("leader waits: a leader that vanishes again does not extend the wait") {
  IsolatedNode node;
  CHECK(node.put().empty());
  node.handler.has_leader = node.handler.defer_answers = true;
  node.advance(kSecond);
  node.handler.has_leader = node.handler.defer_answers = false;
  node.handler.answer_waiting();
  CHECK(node.hear_after(kLeaderWaitTimeout - 2 * kSecond).empty());
  const std::string reply = node.hear_after(kSecond);
  CHECK(test::status_in(reply) == 503);
  CHECK(reply.contains("Capstan-Outcome: failed\r\nCapstan-Reason: no_quorum\r\n"));
}

TEST_CASE("leader waits: a write with an unknown outcome is not repeated") {
  IsolatedNode node;
  node.handler.forced->outcome = Outcome::kUnknown;
  CHECK(node.put().contains("Capstan-Outcome: unknown"));
}

TEST_CASE("leader waits: only a level that needs a leader is held") {
  using enum ConsistencyLevel;
  for (const ConsistencyLevel level : {kLocal, kBounded, kSession, kQuorum, kAll, kLinearizable}) {
    IsolatedNode node;
    node.handler.forced->level = level;
    CHECK(node.put().empty() == (level == kLinearizable));
  }
}

TEST_CASE("leader waits: clients can fail fast, and /api/v1 always does") {
  IsolatedNode node;
  CHECK(test::status_in(node.put("Grpc-Metadata-Hasleader: true\r\n")) == 503);
  CHECK(test::status_in(node.put("Capstan-Fail-Fast: true\r\n")) == 503);
  CHECK(test::status_in(node.put("Capstan-Fail-Fast: yes\r\n")) == 400);
  CHECK(test::status_in(node.post("/api/v1/kv", R"({"op":"put","key":"k","value":""})")) == 503);
}

TEST_CASE("leader waits: the request of a client that leaves is never applied") {
  IsolatedNode node;
  CHECK(node.put().empty());
  node.session->end_input();
  node.heal();
  node.advance(kSecond);
  CHECK(node.handler.handled == 1);
  CHECK(node.session->finished());
}

TEST_CASE("leader waits: shutdown refuses a held request") {
  IsolatedNode node;
  CHECK(node.put().empty());
  node.session->shut();
  node.heal();
  CHECK(node.hear_after(kSecond).contains("failed\r\nCapstan-Reason: shutting_down"));
  CHECK(node.handler.handled == 1);
}

TEST_CASE("leader waits: a lock waits before its first request") {
  IsolatedNode node;
  CHECK(node.post("/v3/lock/unlock", R"({"key":"aw=="})").empty());
  CHECK(node.handler.handled == 0);
  node.heal();
  CHECK(test::status_in(node.hear_after(kSecond)) == 200);
}

TEST_CASE("leader waits: the number and the size of held requests are bounded") {
  IsolatedNode node;
  LeaderWaits& waits = *node.context.leader_waits;
  for (const std::size_t bytes : {std::size_t{0}, kLeaderWaitBytesMax / 8}) {
    const HttpRequest request{.waits_until = kLeaderWaitTimeout, .body = std::string(bytes, ' ')};
    std::vector<HttpReply> held;
    while (held.size() <= kLeaderWaitsMax && waits.should_hold(request)) {
      held.push_back(waits.hold(request, [](HttpRequest&&, HttpAnswer&&) {}, {}));
    }
    CHECK(held.size() == (bytes == 0 ? kLeaderWaitsMax : 8));
    CHECK(test::status_in(node.put()) == 503);
    held.clear();
    waits.tick(0);
  }
  CHECK(node.put().empty());
}

}  // namespace capstan::net
