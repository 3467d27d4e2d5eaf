// How each protocol passes consistency levels and session tokens.
#include <doctest/doctest.h>

#include <string>

#include "net/http/json_api.h"
#include "tests/net/grpc/h2_script.h"
#include "tests/net/http/http_script.h"
#include "tests/net/resp/resp_script.h"

namespace capstan::net {
namespace {

std::string last_levels(const test::FakeHandler& handler) {
  REQUIRE(!handler.requests.empty());
  return to_text(handler.requests.back().consistency);
}

std::string post_at_level(test::HttpScript& script, const std::string& levels,
                          const std::string& path, const std::string& body) {
  return script.say("POST " + path + " HTTP/1.1\r\nCapstan-Consistency: " + levels +
                    "\r\nContent-Length: " + std::to_string(body.size()) + "\r\n\r\n" + body);
}

Reply session_read_reply() {
  Reply reply;
  reply.outcome = Outcome::kOk;
  reply.body = RangeResult{};
  reply.level = ConsistencyLevel::kSession;
  reply.session = shared_bytes("t1");
  return reply;
}

}  // namespace

TEST_CASE("protocol levels: the HTTP header reaches the node, and a malformed one is refused") {
  for (const auto& [path, body] : {std::pair{"/api/v1/kv", R"({"op":"get","key":"k"})"},
                                   {"/v3/kv/range", R"({"key":"aw=="})"},
                                   {"/v3/lease/keepalive", R"({"ID":1}{"ID":2})"}}) {
    test::HttpScript script;
    for (const char* bad : {"", "most", "bounded", "most\r\nCapstan-Consistency: all",
                            "all\r\nCapstan-Consistency: local"}) {
      const std::string reply = post_at_level(script, bad, path, body);
      CHECK(test::status_in(reply) == 400);
      CHECK(test::body_in(reply).contains("Capstan-Consistency: "));
    }
    CHECK(script.handler.handled == 0);
    post_at_level(script, "Read=bounded:2s, write=ALL", path, body);
    CHECK(last_levels(script.handler) == "read=bounded:2s,write=all");
  }
}

TEST_CASE("protocol levels: JSON fields override the header, and replies have level and token") {
  test::HttpScript script;
  script.handler.forced = session_read_reply();
  const std::string reply =
      post_at_level(script, "all", "/api/v1/kv",
                    R"({"op":"get","key":"k","consistency":"session","after":"t0"})");
  CHECK(last_levels(script.handler) == "read=session,write=all");
  CHECK(script.handler.requests.back().after == "t0");
  CHECK(reply.contains("Capstan-Level: session\r\nCapstan-Session: t1\r\n"));
  CHECK(reply.contains(R"("level":"session","session":"t1")"));
  CHECK(!decode_api_request(R"({"op":"get","key":"k","consistency":"most"})"));
}

TEST_CASE("protocol levels: a change of the default keyspace needs explicit fields") {
  const auto request =
      decode_api_request(R"({"op":"keyspace_configure","prefix":"","consistency":"all"})");
  REQUIRE(request);
  CHECK(to_text(std::get<KeyspaceRequest>(request->body).rule.consistency) == "all");
  CHECK(request->consistency.empty());
  CHECK(!decode_api_request(R"({"op":"keyspace_configure","prefix":""})"));
  CHECK(!decode_api_request(R"({"op":"keyspace_configure","consistency":"all"})"));
  CHECK(!decode_api_request(R"({"op":"keyspace_switch","mode":"ap"})"));
}

TEST_CASE("protocol levels: the reads of an election are always linearizable") {
  test::HttpScript script;
  post_at_level(script, "bounded:1s", "/v3/election/leader", R"({"name":"aw=="})");
  CHECK(last_levels(script.handler) == "read=linearizable");
}

TEST_CASE("protocol levels: gRPC metadata applies to one call") {
  test::GreetedScript script;
  const auto range = [&](std::uint32_t stream, const test::Headers& more) {
    return script.say(
        test::h2_call(stream, "/etcdserverpb.KV/Range", test::pb_bytes(1, "k"), more));
  };
  const auto bad = range(1, {{"capstan-consistency", "most"}});
  CHECK(test::status_of(bad, 1) == "3");
  CHECK(test::header_of(bad, 1, "grpc-message").contains("invalid consistency level"));
  CHECK(script.handler.handled == 0);
  script.say(test::h2_call(3, "/etcdserverpb.Lease/LeaseKeepAlive", test::pb_number(1, 7),
                           {{"capstan-consistency", "quorum"}}));
  CHECK(last_levels(script.handler) == "quorum");
  script.handler.forced = session_read_reply();
  const auto good = range(5, {{"capstan-consistency", "session"}});
  CHECK(test::header_of(good, 5, "capstan-session") == "t1");
  CHECK(last_levels(script.handler) == "session");
  range(7, {});
  CHECK(last_levels(script.handler) == "default");
}

TEST_CASE("protocol levels: a Redis connection keeps its levels until they are cleared") {
  RespScript script;
  std::string in_batch;
  script.handler.execute_batch = [&](Caller&&, Epoch, CommandBatch& batch) {
    in_batch = to_text(batch.consistency());
  };
  for (const char* clear : {"capstan consistency default", "reset"}) {
    CHECK(script.say("capstan consistency QUORUM") == "+OK\r\n");
    CHECK(script.say("capstan consistency most").starts_with("-ERR invalid consistency level"));
    CHECK(script.say("capstan consistency local all").starts_with("-ERR"));
    CHECK(script.say("capstan consistency") == "$6\r\nquorum\r\n");
    for (const char* command : {"set k v", "get k", "scan 0", "multi\r\nget k\r\nexec"}) {
      script.handler.requests.clear();
      script.say(command);
      CHECK(last_levels(script.handler) == "quorum");
    }
    CHECK(in_batch == "quorum");
    script.say(clear);
    script.say("get k");
    CHECK(last_levels(script.handler) == "default");
  }
}

TEST_CASE("protocol levels: WATCH and its EXEC are always linearizable") {
  RespScript script;
  script.say("capstan consistency read=local");
  for (const char* command : {"watch k", "multi\r\nget k\r\nexec"}) {
    script.handler.requests.clear();
    script.say(command);
    CHECK(last_levels(script.handler) == "read=linearizable");
  }
  script.handler.forced = refused(Reason::kNotInAp, {});
  CHECK(script.say("watch k").starts_with("-ERR refused: WATCH requires CP mode"));
}

}  // namespace capstan::net
