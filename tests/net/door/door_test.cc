#include "net/door/door.h"

#include <doctest/doctest.h>

#include "net/http/json_api.h"
#include "tests/net/door/entrance.h"
#include "tests/net/grpc/h2_script.h"

namespace capstan::net {

using namespace door_test;
using namespace test;

TEST_CASE("door: gRPC and HTTP share one port and see the same data") {
  Entrance at;
  auto grpc = at.connect();
  const GrpcReply put = at.put(*grpc, "k");
  CHECK(put.outcome == Outcome::kOk);
  CHECK(put.grpc_status == 0);
  CHECK(put.write_id == "n1:3:1");
  CHECK(put.revision == 2);
  CHECK(put.member_id == 0x8e9e05c52164694d);

  HttpCall call = at.call_of("/api/v1/kv");
  call.method = "POST";
  Request get;
  get.body = RangeRequest{.range = {.key = "k", .end = ""}};
  call.body = encode_api_request(get);
  const auto response = at.fetch(call);
  REQUIRE(response);
  CHECK(response->status == 200);
  CHECK(response->header("content-type") == "application/json");
  const auto reply = decode_api_reply(response->body);
  REQUIRE(reply);
  CHECK(std::get<RangeResult>(reply->reply.body).kvs.at(0).value == "v");

  std::vector<GrpcReply> replies;
  const auto note = [&](GrpcReply r) { replies.push_back(std::move(r)); };
  grpc->range({{"k", ""}}, {}, note);
  grpc->delete_range({{"k", ""}}, {}, note);
  REQUIRE(at.until([&] { return replies.size() == 2; }));
  REQUIRE(replies[0].kvs.size() == 1);
  CHECK(replies[0].kvs[0].value == "v");
  CHECK(replies[0].kvs[0].mod_revision == Revision{2});
  CHECK(replies[1].count == 1);
  const DoorCounts counts = at.door->counts();
  CHECK(counts.grpc_requests == 3);
  CHECK(counts.http_requests == 1);
  CHECK(counts.open_grpc == 1);
  CHECK(counts.buffered_bytes == 0);
}

TEST_CASE("door: a thousand calls in flight on one connection are all answered") {
  Entrance at;
  auto grpc = at.connect();
  int good = 0;
  for (int i = 0; i < 1000; ++i) {
    grpc->put({"k" + std::to_string(i), std::string(300, 'x')},
              {.deadline = 10 * kSecond, .request_id = ""},
              [&](GrpcReply r) { good += r.outcome == Outcome::kOk; });
  }
  CHECK(grpc->in_flight() == 1000);
  REQUIRE(at.until([&] { return grpc->in_flight() == 0; }));
  CHECK(good == 1000);
  CHECK(at.handler.keys() == 1000);
}

TEST_CASE("door: a reply of 40 MB crosses, larger than any window or queue") {
  Entrance at;
  CHECK(at.round_trip_40_mb(*at.connect()) == 40'000'000);
}

TEST_CASE("door: what a client is told of each outcome") {
  Entrance at;
  auto grpc = at.connect();
  at.handler.forced = refused(Reason::kNoQuorum, "n1 reaches 1 of 3 (33 %).");
  GrpcReply got = at.put(*grpc, "k");
  CHECK(got.outcome == Outcome::kFailed);
  CHECK(got.reason == Reason::kNoQuorum);
  CHECK(got.grpc_status == 14);
  CHECK(got.message == "etcdserver: no leader");
  CHECK(got.detail == "n1 reaches 1 of 3 (33 %).");
  Reply reply;
  reply.outcome = Outcome::kUnknown;
  reply.reason = Reason::kLeaderLost;
  reply.write_id = {.actor = {.node = {77}, .incarnation = 1}, .sequence = {4}};
  at.handler.forced = reply;
  got = at.put(*grpc, "k");
  CHECK(got.outcome == Outcome::kUnknown);
  CHECK(got.reason == Reason::kLeaderLost);
  CHECK(got.write_id == "n1:1:4");
  reply.outcome = Outcome::kOkLocal;
  at.handler.forced = reply;
  got = at.put(*grpc, "k");
  CHECK(got.outcome == Outcome::kOkLocal);
}

TEST_CASE("door: a write without an answer is unknown, one that never left has failed") {
  Entrance at;
  at.handler.defer_answers = true;
  auto grpc = at.connect();
  std::vector<GrpcReply> got;
  const auto note = [&](GrpcReply r) { got.push_back(std::move(r)); };
  grpc->put({"a", "1"}, {.deadline = 50 * kMillisecond, .request_id = ""}, note);
  REQUIRE(at.until([&] { return got.size() == 1; }));
  CHECK(got[0].outcome == Outcome::kUnknown);
  CHECK(got[0].reason == Reason::kTimeout);

  grpc->put({"b", "1"}, {}, note);
  REQUIRE(at.until([&] { return at.handler.waiting() == 2; }));
  grpc->close();
  REQUIRE(at.until([&] { return got.size() == 2; }));
  CHECK(got[1].outcome == Outcome::kUnknown);
  CHECK(grpc->state() == GrpcClient::State::kClosed);
  grpc->put({"c", "1"}, {}, note);
  REQUIRE(at.until([&] { return got.size() == 3; }));
  CHECK(got[2].outcome == Outcome::kFailed);
  CHECK(got[2].reason == Reason::kUnreachable);

  // Nobody listens there: a port that was just given back.
  const std::uint16_t gone = stream_test::Port().listener->port();
  std::string why;
  auto nobody = GrpcClient::connect(at.loop, "127.0.0.1", gone,
                                    [&](GrpcClient::State, const std::string& w) { why = w; });
  nobody->put({"d", "1"}, {}, note);
  REQUIRE(at.until([&] { return got.size() == 4 && !why.empty(); }));
  CHECK(got[3].outcome == Outcome::kFailed);
  CHECK(got[3].reason == Reason::kUnreachable);
}

TEST_CASE("door: a write of which the server never got all has failed") {
  stream_test::Port at;
  auto grpc = GrpcClient::connect(at.loop, "127.0.0.1", at.listener->port());
  REQUIRE(at.until([&] { return at.server != nullptr; }));
  // No room for any body.
  at.server->write(h2_frame(kSettings, 0, 0, std::string("\0\4\0\0\0\0", 6)));
  const std::string acknowledged = h2_frame(kSettings, kAck, 0, "");
  REQUIRE(at.until([&] { return at.server_end.got.contains(acknowledged); }));
  std::optional<GrpcReply> got;
  grpc->put({"k", "v"}, {.deadline = 50 * kMillisecond, .request_id = ""},
            [&](GrpcReply reply) { got = std::move(reply); });
  REQUIRE(at.until([&] { return got.has_value(); }));
  CHECK(got->outcome == Outcome::kFailed);
  CHECK(got->reason == Reason::kTimeout);
}

TEST_CASE("door: a short deadline is kept behind a long one") {
  Entrance at;
  at.handler.defer_answers = true;
  auto grpc = at.connect();
  std::vector<std::string> ended;
  grpc->put({"slow", "1"}, {.deadline = 3600 * kSecond, .request_id = ""},
            [&](GrpcReply) { ended.push_back("slow"); });
  grpc->put({"fast", "1"}, {.deadline = 20 * kMillisecond, .request_id = ""},
            [&](GrpcReply) { ended.push_back("fast"); });
  REQUIRE(at.until([&] { return !ended.empty(); }));
  CHECK(ended.front() == "fast");
  CHECK(grpc->in_flight() == 1);
}

TEST_CASE("door: a callback may destroy its own client") {
  Entrance at;
  auto grpc = at.connect();
  bool called = false;
  grpc->put({"a", "1"}, {}, [&](GrpcReply) {
    grpc.reset();
    called = true;
  });
  grpc->put({"b", "1"}, {}, [&](GrpcReply) { FAIL("dropped with its client"); });
  REQUIRE(at.until([&] { return called; }));
  run_for(at.loop, 10 * kMillisecond);
}

TEST_CASE("door: what is neither HTTP/2 nor HTTP/1.1 is shown out") {
  Entrance at;
  RawClient client(at.loop, at.port);
  client.stream->write("\x05\x01\x00");  // SOCKS
  REQUIRE(at.until([&] { return client.why.has_value(); }));
  CHECK(client.got.empty());
  CHECK(at.door->counts().protocol_errors == 1);
}

TEST_CASE("door: the preface may come in pieces; PRI alone does not decide") {
  Entrance at;
  RawClient client(at.loop, at.port);
  client.stream->write("PRI * HT");
  REQUIRE(at.until([&] { return at.door->counts().open_unknown == 1; }));
  run_for(at.loop, 10 * kMillisecond);
  CHECK(client.got.empty());
  client.stream->write(ByteView("TP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\4\0\0\0\0\0", 25));
  REQUIRE(at.until([&] { return !client.got.empty(); }));
  CHECK(at.door->counts().open_grpc == 1);
  // POST begins like the preface does.
  RawClient other(at.loop, at.port);
  other.stream->write("P");
  run_for(at.loop, 10 * kMillisecond);
  other.stream->write("OST /api/v1/lab HTTP/1.1\r\nContent-Length: 13\r\n\r\n{\"op\":\"show\"}");
  REQUIRE(at.until([&] { return other.got.find("faults") != std::string::npos; }));
}

TEST_CASE("door: who says nothing is shown out after a while") {
  DoorOptions options;
  options.first_word_timeout = 50 * kMillisecond;
  Entrance at(options);
  RawClient client(at.loop, at.port);
  REQUIRE(at.until([&] { return client.why.has_value(); }));
}

TEST_CASE("door: past its bound of connections the next is turned away at once") {
  DoorOptions options;
  options.connections_max = 2;
  Entrance at(options);
  RawClient a(at.loop, at.port), b(at.loop, at.port);
  REQUIRE(at.until([&] { return at.door->counts().accepted == 2; }));
  RawClient c(at.loop, at.port);
  REQUIRE(at.until([&] { return c.why.has_value(); }));
  CHECK(at.door->counts().turned_away == 1);
  CHECK_FALSE(a.why);
}

TEST_CASE("door: at close, calls in flight are answered before it says it is done") {
  Entrance at;
  at.handler.defer_answers = true;
  auto grpc = at.connect();
  std::optional<GrpcReply> got;
  grpc->put({"k", "v"}, {}, [&](GrpcReply r) { got = std::move(r); });
  RawClient idle(at.loop, at.port);
  REQUIRE(at.until([&] { return at.handler.waiting() == 1; }));
  bool done = false;
  at.door->close(20 * kSecond, [&] { done = true; });
  run_for(at.loop, 10 * kMillisecond);
  CHECK_FALSE(done);
  at.handler.answer_waiting();
  REQUIRE(at.until([&] { return done && got.has_value(); }));
  CHECK(got->outcome == Outcome::kOk);
  CHECK(idle.why);
}

TEST_CASE("door: a call that is never answered does not hold up the close for ever") {
  Entrance at;
  at.handler.defer_answers = true;
  auto grpc = at.connect();
  std::optional<GrpcReply> got;
  grpc->put({"k", "v"}, {}, [&](GrpcReply r) { got = std::move(r); });
  REQUIRE(at.until([&] { return at.handler.waiting() == 1; }));
  bool done = false;
  at.door->close(30 * kMillisecond, [&] { done = true; });
  REQUIRE(at.until([&] { return done && got.has_value(); }));
  CHECK(got->outcome == Outcome::kUnknown);
}

TEST_CASE("door: an address in use is an error with its name, and nothing is opened") {
  Entrance at;
  FakeHandler other;
  DoorOptions options;
  options.listen = {{"127.0.0.1", 0}, {"127.0.0.1", at.port}};
  const auto second = Door::open(at.loop, other, other, options);
  REQUIRE_FALSE(second);
  CHECK(second.error().code == ErrorCode::kExists);
  CHECK(second.error().context.find(std::to_string(at.port)) != std::string::npos);
}

TEST_CASE("door: an HTTP connection is kept for the next call, and nobody listening is told") {
  Entrance at;
  for (int i = 0; i < 3; ++i) {
    const auto response = at.fetch(at.call_of("/livez"));
    REQUIRE(response);
    CHECK(response->body == "ok\n");
  }
  CHECK(at.door->counts().accepted == 1);
  at.door->close(0, [] {});
  run_for(at.loop, 50 * kMillisecond);
  const auto response = at.fetch(at.call_of("/livez"));
  REQUIRE_FALSE(response);
  CHECK(response.error().code == ErrorCode::kNotFound);
}

TEST_CASE("door: an HTTP call that gets no answer ends at its timeout") {
  Entrance at;
  at.handler.defer_answers = true;
  HttpCall call = at.call_of("/api/v1/status");
  call.timeout = 50 * kMillisecond;
  const auto response = at.fetch(call);
  REQUIRE_FALSE(response);
  CHECK(response.error().code == ErrorCode::kBusy);
}

}  // namespace capstan::net
