#include "net/grpc/grpc_server.h"

#include <doctest/doctest.h>

#include "net/service/reasons.h"
#include "tests/net/grpc/h2_script.h"

namespace capstan::net {

using namespace test;

namespace {

constexpr std::string_view kPut = "/etcdserverpb.KV/Put";
constexpr std::string_view kRange = "/etcdserverpb.KV/Range";

std::string put_message(std::string_view key, std::string_view value) {
  return pb_bytes(1, key) + pb_bytes(2, value);
}

}  // namespace

TEST_CASE("grpc: the server's SETTINGS come first, before the client has said a word") {
  H2Script script;
  const auto frames = script.hear();
  REQUIRE(!frames.empty());
  CHECK(frames[0].type == kSettings);
  CHECK(frames[0].flags == 0);
  const auto reply = script.say(std::string(kPreface) + h2_frame(kSettings, 0, 0, ""));
  REQUIRE(!reply.empty());
  CHECK(reply[0].type == kSettings);
  CHECK(reply[0].flags == kAck);
}

TEST_CASE("grpc: a put is answered with headers, one message and a status in the trailers") {
  GreetedScript script;
  const auto frames = of_stream(script.say(h2_call(1, kPut, put_message("k", "v"))), 1);
  REQUIRE(frames.size() == 3);
  CHECK(frames[0].type == kHeaders);
  CHECK(frames[0].headers.at(":status") == "200");
  CHECK(frames[0].headers.at("content-type") == "application/grpc");
  CHECK(frames[0].headers.at("capstan-write-id") == "n1:3:1");
  CHECK(frames[0].headers.size() == 3);  // a plain ok says no more
  CHECK(frames[1].type == kData);
  // PutResponse{header: {cluster, member, revision 2, term 2}}
  CHECK(frames[1].payload == grpc_message(pb_bytes(1, pb_number(1, 0xcdf818194e3a8c32) +
                                                          pb_number(2, 0x8e9e05c52164694d) +
                                                          pb_number(3, 2) + pb_number(4, 2))));
  CHECK(frames[2].headers.at("grpc-status") == "0");
  CHECK((frames[2].flags & kEndStream) != 0);
  CHECK(script.session->requests_in_flight() == 0);
}

TEST_CASE("grpc: a small request or reply inherits no field from the one before it") {
  GreetedScript script;
  std::uint32_t stream = 1;
  // Returns the reply without its header.
  const auto call = [&](std::string_view path, const std::string& message) {
    stream += 2;
    const std::string reply = messages_of(script.say(h2_call(stream, path, message)), stream).at(0);
    return reply.substr(2 + static_cast<std::size_t>(reply.at(1)));
  };
  const auto row = [](std::string_view key, std::uint64_t revision, const std::string& rest) {
    return pb_bytes(2, pb_bytes(1, key) + pb_number(2, revision) + pb_number(3, revision) +
                           pb_number(4, 1) + rest);
  };
  CHECK(call(kPut, put_message("a", "value")).empty());
  CHECK(call(kPut, pb_bytes(1, "b")).empty());
  CHECK(call(kRange, pb_bytes(1, "a") + pb_bytes(2, "b")) ==
        row("a", 2, pb_bytes(5, "value")) + pb_number(4, 1));
  CHECK(call(kRange, pb_bytes(1, "b")) == row("b", 3, "") + pb_number(4, 1));
  CHECK(call(kRange, pb_bytes(1, "c")).empty());
  CHECK(call(kPut, put_message("a", "2") + pb_number(4, 1)) == row("a", 2, pb_bytes(5, "value")));
  CHECK(call(kPut, put_message("a", "3")).empty());
}

TEST_CASE("grpc: each of many replies reaches its own stream, unless that was reset meanwhile") {
  GreetedScript script;
  constexpr std::uint32_t kCalls = 300, kReset = 7;
  script.handler.defer_answers = true;
  for (std::uint32_t i = 0; i < kCalls; ++i) {
    script.session->receive(h2_call(2 * i + 1, kPut, put_message("k", "v")));
  }
  script.handler.answer_waiting();
  const auto frames = script.say(h2_frame(kResetStream, 0, 2 * kReset + 1, h2_number(8)));
  for (std::uint32_t i = 0; i < kCalls; ++i) {
    CHECK(header_of(frames, 2 * i + 1, "capstan-write-id") ==
          (i == kReset ? "" : "n1:3:" + std::to_string(i + 1)));
  }
  CHECK(script.session->requests_in_flight() == 0);
  CHECK(script.context.counts.waiting_out_bytes == 0);
}

TEST_CASE("grpc: a message may come in single bytes and end with an empty DATA frame") {
  GreetedScript script;
  script.say(h2_open(1, kPut));
  for (const char c : grpc_message(put_message("key", "value"))) {
    script.say(h2_frame(kData, 0, 1, std::string(1, c)));
  }
  CHECK(script.handler.handled == 0);
  CHECK(status_of(script.say(h2_frame(kData, kEndStream, 1, "")), 1) == "0");
  CHECK(script.handler.keys() == 1);
  CHECK(script.context.counts.buffered_bytes == 0);
}

TEST_CASE("grpc: headers may be split over CONTINUATION frames") {
  GreetedScript script;
  const std::string block = h2_headers(call_headers(kPut));
  const auto frames =
      script.say(h2_frame(kHeaders, 0, 1, block.substr(0, 20)) +
                 h2_frame(kContinuation, 0, 1, block.substr(20, 30)) +
                 h2_frame(kContinuation, kEndHeaders, 1, block.substr(50)) +
                 h2_frame(kData, kEndStream, 1, grpc_message(put_message("k", "v"))));
  CHECK(status_of(frames, 1) == "0");
}

TEST_CASE("grpc: a ping is answered with its own eight bytes, also with no stream open") {
  GreetedScript script;
  const auto frames = script.say(h2_frame(kPing, 0, 0, "12345678"));
  REQUIRE(frames.size() == 1);
  CHECK(frames[0].type == kPing);
  CHECK(frames[0].flags == kAck);
  CHECK(frames[0].payload == "12345678");
}

TEST_CASE("grpc: an unknown setting is ignored") {
  GreetedScript script;
  const auto frames =
      script.say(h2_frame(kSettings, 0, 0, std::string("\xfe\x03", 2) + h2_number(1)));
  REQUIRE(frames.size() == 1);
  CHECK(frames[0].flags == kAck);
  CHECK(status_of(script.say(h2_call(1, kPut, put_message("k", "v"))), 1) == "0");
}

TEST_CASE("grpc: a reply never outruns the client's window, and its trailers come last") {
  GreetedScript script;
  script.say(h2_call(1, kPut, put_message("k", std::string(100'000, 'x'))));
  // SETTINGS_INITIAL_WINDOW_SIZE = 10
  script.say(h2_frame(kSettings, 0, 0, std::string("\0\4", 2) + h2_number(10)));
  auto frames = script.say(h2_call(3, kRange, pb_bytes(1, "k")));
  CHECK(data_of(frames, 3).size() == 10);
  CHECK(status_of(frames, 3) == "");
  std::size_t got = 10;
  for (int i = 0; i < 100 && status_of(frames, 3).empty(); ++i) {
    frames = script.say(h2_frame(kWindowUpdate, 0, 3, h2_number(5000)) +
                        h2_frame(kWindowUpdate, 0, 0, h2_number(5000)));
    CHECK(data_of(frames, 3).size() <= 5000);
    got += data_of(frames, 3).size();
  }
  CHECK(status_of(frames, 3) == "0");
  CHECK(got > 100'000);
}

TEST_CASE("grpc: two large replies share the connection's window") {
  GreetedScript script;
  script.say(h2_call(1, kPut, put_message("k", std::string(60'000, 'x'))));
  auto frames =
      script.say(h2_call(3, kRange, pb_bytes(1, "k")) + h2_call(5, kRange, pb_bytes(1, "k")));
  CHECK(data_of(frames, 3).size() + data_of(frames, 5).size() <= 65535);
  CHECK(!data_of(frames, 3).empty());
  CHECK(!data_of(frames, 5).empty());
  frames = script.say(h2_frame(kWindowUpdate, 0, 0, h2_number(1'000'000)));
  CHECK(status_of(frames, 3) + status_of(frames, 5) == "00");
}

TEST_CASE("grpc: the window is given back, so that a put of 1.5 MiB gets through") {
  GreetedScript script;
  const std::string wire = grpc_message(put_message("k", std::string(kRequestBytesMax - 100, 'x')));
  std::size_t stream_window = 1024 * 1024, connection_window = 4 * 1024 * 1024;
  script.say(h2_open(1, kPut));
  std::vector<H2Frame> frames;
  for (std::size_t at = 0; at < wire.size(); at += 16384) {
    const std::string piece = wire.substr(at, 16384);
    REQUIRE(piece.size() <= std::min(stream_window, connection_window));
    const bool last = at + 16384 >= wire.size();
    frames = script.say(h2_frame(kData, last ? kEndStream : 0, 1, piece));
    stream_window -= piece.size();
    connection_window -= piece.size();
    for (const H2Frame& frame : frames) {
      if (frame.type == kWindowUpdate) {
        (frame.stream == 0 ? connection_window : stream_window) += frame.number(0);
      }
    }
  }
  CHECK(status_of(frames, 1) == "0");
  CHECK(script.context.counts.buffered_bytes == 0);
}

TEST_CASE("grpc: a refusal is one HEADERS frame with etcd's text and our sentence beside it") {
  GreetedScript script;
  script.handler.forced = refused(Reason::kNoQuorum, "n1 reaches 1 of 3 voters (33 %).");
  const auto frames = of_stream(script.say(h2_call(1, kPut, put_message("k", "v"))), 1);
  REQUIRE(frames.size() == 1);
  CHECK((frames[0].flags & kEndStream) != 0);
  CHECK(frames[0].headers.at(":status") == "200");
  CHECK(frames[0].headers.at("content-type") == "application/grpc");
  CHECK(frames[0].headers.at("grpc-status") == "14");
  CHECK(frames[0].headers.at("grpc-message") == "etcdserver: no leader");
  CHECK(frames[0].headers.at("capstan-outcome") == "failed");
  CHECK(frames[0].headers.at("capstan-reason") == "no_quorum");
  CHECK(frames[0].headers.at("capstan-detail") == "n1 reaches 1 of 3 voters (33 %25).");
}

TEST_CASE("grpc: an unknown outcome says so, with the id of the write") {
  GreetedScript script;
  Reply reply;
  reply.outcome = Outcome::kUnknown;
  reply.reason = Reason::kTimeout;
  reply.write_id = {.actor = {.node = {77}, .incarnation = 2}, .sequence = {9}};
  script.handler.forced = reply;
  const auto frames = script.say(h2_call(1, kPut, put_message("k", "v")));
  CHECK(status_of(frames, 1) == "14");
  CHECK(header_of(frames, 1, "grpc-message") == "etcdserver: request timed out");
  CHECK(header_of(frames, 1, "capstan-outcome") == "unknown");
  CHECK(header_of(frames, 1, "capstan-write-id") == "n1:2:9");
}

TEST_CASE("grpc: an answer that is not a plain ok says everything, and every write its id") {
  GreetedScript script;
  Reply reply;
  reply.body = PutResult{};
  reply.write_id = {.actor = {.node = {77}, .incarnation = 2}, .sequence = {9}};
  reply.outcome = Outcome::kOkLocal;
  reply.mode = Mode::kAp;
  reply.epoch = {4};
  reply.durability = Durability::kInterval;
  reply.replicas_have = 2;
  reply.replicas_all = 3;
  script.handler.forced = reply;
  const auto frames = of_stream(script.say(h2_call(1, kPut, put_message("k", "v"))), 1);
  CHECK(frames[0].headers.at("capstan-outcome") == "ok-local");
  CHECK(frames[0].headers.at("capstan-write-id") == "n1:2:9");
  CHECK(frames[0].headers.at("capstan-replicas") == "2/3");
  CHECK(frames[0].headers.at("capstan-durability") == "interval");
  CHECK(frames[0].headers.at("capstan-epoch") == "4");
  CHECK(frames[0].headers.at("capstan-mode") == "ap");

  reply.outcome = Outcome::kOk;
  reply.mode = Mode::kCp;
  reply.epoch = {1};
  reply.durability = Durability::kSync;
  for (std::uint32_t stream = 3; stream < 9; stream += 2) {
    reply.write_id.sequence = {stream};
    script.handler.forced = reply;
    const auto plain = of_stream(script.say(h2_call(stream, kPut, put_message("k", "v"))), stream);
    CHECK(plain[0].headers.size() == 3);
    CHECK(plain[0].headers.at("capstan-write-id") == "n1:2:" + std::to_string(stream));
  }
}

TEST_CASE("grpc: an unknown method is Unimplemented and the connection goes on") {
  GreetedScript script;
  CHECK(status_of(script.say(h2_call(3, "/etcdserverpb.Maintenance/Snapshot", "")), 3) == "12");
  const auto frames = script.say(h2_call(5, "/nonsense/Method", ""));
  CHECK(status_of(frames, 5) == "12");
  CHECK(header_of(frames, 5, "grpc-message") == "unknown method Method for service nonsense");
  CHECK(status_of(script.say(h2_call(7, kPut, put_message("k", "v"))), 7) == "0");
}

TEST_CASE("grpc: a stream refused before its end gets its status first and a reset after") {
  GreetedScript script;
  const auto frames = of_stream(script.say(h2_open(1, "/nonsense/Method")), 1);
  REQUIRE(frames.size() == 2);
  CHECK(frames[0].headers.at("grpc-status") == "12");
  CHECK(frames[1].type == kResetStream);
  CHECK(frames[1].number(0) == 0);  // NO_ERROR
  // What was on its way is ignored.
  CHECK(script.say(h2_frame(kData, kEndStream, 1, grpc_message(""))).empty());
  CHECK(status_of(script.say(h2_call(3, kPut, put_message("k", "v"))), 3) == "0");
}

TEST_CASE("grpc: an unknown compression is refused with the text clients know") {
  GreetedScript script;
  const auto frames =
      script.say(h2_call(1, kPut, put_message("k", "v"), {{"grpc-encoding", "zstd"}}));
  CHECK(status_of(frames, 1) == "12");
  CHECK(header_of(frames, 1, "grpc-message") ==
        "grpc: Decompressor is not installed for grpc-encoding \"zstd\"");
}

TEST_CASE("grpc: a message past the limit is refused at its length, before its bytes") {
  GreetedScript script;
  script.say(h2_open(1, kPut));
  const auto frames =
      script.say(h2_frame(kData, 0, 1, std::string(1, '\0') + h2_number(3'000'000)));
  CHECK(status_of(frames, 1) == "8");
  CHECK(header_of(frames, 1, "grpc-message") ==
        "grpc: received message larger than max (3000000 vs. 2097152)");
  CHECK(script.context.counts.buffered_bytes == 0);
}

TEST_CASE("grpc: what is not one whole message of the method is refused") {
  GreetedScript script;
  const std::string whole = grpc_message(put_message("k", "v"));
  const std::string bad[] = {
      "",                                      // no message
      "\0\0\0",                                // not even a prefix
      whole.substr(0, whole.size() - 1),       // ends early
      whole + whole,                           // two
      grpc_message("\xff\xff\xff"),            // no protobuf
      std::string(1, '\1') + whole.substr(1),  // compressed, without saying how
  };
  std::uint32_t stream = 1;
  for (const std::string& body : bad) {
    CAPTURE(stream);
    const auto frames =
        script.say(h2_open(stream, kPut) + h2_frame(kData, kEndStream, stream, body));
    CHECK(status_of(frames, stream) == "13");
    CHECK(header_of(frames, stream, "capstan-outcome") == "failed");
    stream += 2;
  }
  CHECK(script.handler.handled == 0);
  CHECK(status_of(script.say(h2_call(stream, kPut, put_message("k", "v"))), stream) == "0");
}

TEST_CASE("grpc: a request without the gRPC content type is served as HTTP") {
  GreetedScript script;
  const Headers get{
      {":method", "GET"}, {":scheme", "http"}, {":path", "/health"}, {":authority", "x"}};
  const auto frames = script.say(h2_frame(kHeaders, kEndHeaders | kEndStream, 1, h2_headers(get)));
  REQUIRE(frames.size() == 2);
  CHECK(frames[0].type == kHeaders);
  CHECK(frames[1].type == kData);
  CHECK(frames[1].payload.contains("\"health\":"));
  CHECK(status_of(script.say(h2_call(3, kPut, put_message("k", "v"))), 3) == "0");
}

TEST_CASE("grpc: timeout, request id and epoch reach the handler") {
  GreetedScript script;
  script.say(h2_call(
      1, kPut, put_message("k", "v"),
      {{"grpc-timeout", "250m"}, {"capstan-request-id", "order-17"}, {"capstan-epoch", "5"}}));
  REQUIRE(script.handler.requests.size() == 1);
  CHECK(script.handler.requests[0].timeout == 250 * kMillisecond);
  CHECK(script.handler.requests[0].request_id == "order-17");
  CHECK(script.handler.requests[0].epoch == Epoch{5});
  CHECK(status_of(script.say(h2_call(3, kPut, "", {{"grpc-timeout", "soon"}})), 3) == "13");
}

TEST_CASE("grpc: past its deadline a write is unknown to the client and a read failed") {
  GreetedScript script;
  script.handler.defer_answers = true;
  script.say(h2_call(1, kPut, put_message("k", "v"), {{"grpc-timeout", "100m"}}) +
             h2_call(3, kRange, pb_bytes(1, "k"), {{"grpc-timeout", "100m"}}));
  script.advance(99 * kMillisecond);
  CHECK(script.hear().empty());
  script.advance(2 * kMillisecond);
  const auto frames = script.hear();
  CHECK(status_of(frames, 1) == "4");
  CHECK(header_of(frames, 1, "capstan-outcome") == "unknown");
  CHECK(status_of(frames, 3) == "4");
  CHECK(header_of(frames, 3, "capstan-outcome") == "failed");
  script.handler.answer_waiting();  // too late, and no harm
  CHECK(script.hear().empty());
}

TEST_CASE("grpc: a cancelled call's late answer is dropped and the connection goes on") {
  GreetedScript script;
  script.handler.defer_answers = true;
  script.say(h2_call(1, kPut, put_message("k", "v")));
  CHECK(script.session->requests_in_flight() == 1);
  script.say(h2_frame(kResetStream, 0, 1, h2_number(8)));
  CHECK(script.session->requests_in_flight() == 0);
  script.handler.answer_waiting();
  CHECK(script.hear().empty());
  script.handler.defer_answers = false;
  CHECK(status_of(script.say(h2_call(3, kPut, put_message("k", "v"))), 3) == "0");
}

TEST_CASE("grpc: an answer after the session has gone is dropped") {
  GreetedScript script;
  script.handler.defer_answers = true;
  script.say(h2_call(1, kPut, put_message("k", "v")));
  script.session.reset();
  script.handler.answer_waiting();
  CHECK(script.context.counts.buffered_bytes == 0);
}

TEST_CASE("grpc: a flood of resets ends the connection") {
  GreetedScript script;
  script.handler.defer_answers = true;
  bool goaway = false;
  std::uint32_t stream = 1;
  for (; stream < 2000 && !goaway; stream += 2) {
    const auto frames = script.say(h2_call(stream, kPut, put_message("k", "v")) +
                                   h2_frame(kResetStream, 0, stream, h2_number(8)));
    goaway = first_of(frames, kGoaway) != nullptr;
  }
  CHECK_FALSE(goaway);  // what a client that cancels a lot may do is far below
  // nghttp2 refills its limit by the real clock. Resets without calls outpace it on a busy machine.
  std::string flood;
  for (int i = 0; i < 19'000; ++i) flood += h2_frame(kResetStream, 0, 1, h2_number(8));
  const auto frames = script.say(flood);
  CHECK(first_of(frames, kGoaway) != nullptr);
}

TEST_CASE("grpc: at shut-down calls in flight finish behind a GOAWAY, then the session has ended") {
  GreetedScript script;
  script.handler.defer_answers = true;
  script.say(h2_call(1, kPut, put_message("k", "v")));
  script.session->shut();
  const auto goodbye = script.hear();
  const H2Frame* goaway = first_of(goodbye, kGoaway);
  REQUIRE(goaway != nullptr);
  CHECK(goaway->number(0) == 1);  // the last stream that is served
  CHECK(goaway->number(4) == 0);  // NO_ERROR
  CHECK_FALSE(script.session->finished());
  script.handler.answer_waiting();
  CHECK(status_of(script.hear(), 1) == "0");
  CHECK(script.session->finished());
}

TEST_CASE("grpc: incomplete requests draw on one budget and are refused past it") {
  H2Script script;
  script.options.buffered_bytes_max = 1000;
  script.greet();
  const std::string half = std::string(1, '\0') + h2_number(5000) + std::string(600, 'x');
  for (const std::uint32_t stream : {1u, 3u}) {
    script.say(h2_open(stream, kPut));
  }
  CHECK(status_of(script.say(h2_frame(kData, 0, 1, half)), 1) == "");
  const auto frames = script.say(h2_frame(kData, 0, 3, half));
  CHECK(status_of(frames, 3) == "8");
  CHECK(header_of(frames, 3, "grpc-message") == "etcdserver: too many requests");
  script.session.reset();
  CHECK(script.context.counts.buffered_bytes == 0);
}

TEST_CASE("grpc: replies nobody takes are bounded, and new calls wait meanwhile") {
  H2Script script;
  script.session->account().set_output_window(150'000);
  script.greet();
  script.say(h2_call(1, kPut, put_message("k", std::string(100'000, 'x'))));
  script.say(h2_call(3, kRange, pb_bytes(1, "k")));
  script.say(h2_call(5, kRange, pb_bytes(1, "k")));
  CHECK(script.context.counts.waiting_out_bytes > 130'000);
  script.say(h2_call(7, kRange, pb_bytes(1, "k")));
  CHECK(status_of(script.say(h2_call(9, kRange, pb_bytes(1, "k"))), 9) == "");
  CHECK(script.handler.handled == 3);
  script.say(h2_frame(kWindowUpdate, 0, 0, h2_number(1'000'000)));
  for (const std::uint32_t stream : {3u, 5u, 7u, 9u}) {
    script.say(h2_frame(kWindowUpdate, 0, stream, h2_number(1'000'000)));
  }
  CHECK(script.handler.handled == 5);
  CHECK(script.context.counts.waiting_out_bytes == 0);
  script.say(h2_call(11, kRange, pb_bytes(1, "k")));
  script.session.reset();
  CHECK(script.context.counts.waiting_out_bytes == 0);
}

TEST_CASE("grpc: a silent client is asked for a sign of life, and let go without one") {
  GreetedScript script;
  script.advance(121 * kSecond);
  const auto asked = script.hear();
  REQUIRE(asked.size() == 1);
  CHECK(asked[0].type == kPing);
  CHECK(asked[0].flags == 0);
  script.say(h2_frame(kPing, kAck, 0, asked[0].payload));
  script.advance(100 * kSecond);
  CHECK(script.hear().empty());
  script.advance(30 * kSecond);
  CHECK(script.hear().size() == 1);
  CHECK_FALSE(script.session->finished());
  script.advance(20 * kSecond);
  CHECK(script.session->finished());
}

TEST_CASE("grpc: bytes that are no HTTP/2 end the session") {
  H2Script script;
  script.hear();
  script.say("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\nGET / HTTP/1.1\r\n\r\n");
  CHECK(script.session->finished());
}

TEST_CASE("grpc: in AP mode a node stands as its own leader in term 1") {
  GreetedScript script;
  script.handler.mode = Mode::kAp;
  const auto frames = script.say(h2_call(1, "/etcdserverpb.Maintenance/Status", ""));
  CHECK(status_of(frames, 1) == "0");
  const auto answer = of_stream(frames, 1);
  const H2Frame* data = first_of(answer, kData);
  REQUIRE(data != nullptr);
  CHECK(data->payload.find(pb_number(4, 0x8e9e05c52164694d)) != std::string::npos);  // leader
  CHECK(data->payload.find(pb_bytes(2, "3.6.14")) != std::string::npos);
  CHECK(data->payload.find("no leader") == std::string::npos);
}

TEST_CASE("grpc: transactions nested past the limit are refused, not followed") {
  GreetedScript script;
  const auto nested = [](int levels) {
    std::string txn;
    for (int i = 1; i < levels; ++i) txn = pb_bytes(2, pb_bytes(4, txn));
    return txn;
  };
  const std::string path = "/etcdserverpb.KV/Txn";
  CHECK(status_of(script.say(h2_call(1, path, nested(8))), 1) == "0");
  CHECK(status_of(script.say(h2_call(3, path, nested(9))), 3) == "3");
  CHECK(status_of(script.say(h2_call(5, path, nested(2000))), 5) == "13");
}

TEST_CASE("grpc: the health protocol of load balancers, of the node as a whole") {
  GreetedScript script;
  constexpr std::string_view kCheck = "/grpc.health.v1.Health/Check";
  CHECK(data_of(script.say(h2_call(1, kCheck, "")), 1) == grpc_message(pb_number(1, 1)));
  script.handler.ready = false;
  CHECK(data_of(script.say(h2_call(3, kCheck, "")), 3) == grpc_message(pb_number(1, 2)));
  CHECK(status_of(script.say(h2_call(5, kCheck, pb_bytes(1, "etcdserverpb.KV"))), 5) == "5");
  CHECK(status_of(script.say(h2_call(7, kCheck, "\xff")), 7) == "13");
}

TEST_CASE("grpc: who watches the health hears how things stand, and when that changes") {
  GreetedScript script;
  constexpr std::string_view kWatch = "/grpc.health.v1.Health/Watch";
  const auto passes = [&] {
    script.session->tick();
    return data_of(script.say(""), 1);
  };
  CHECK(data_of(script.say(h2_call(1, kWatch, "")), 1) == grpc_message(pb_number(1, 1)));
  CHECK(passes() == "");
  script.handler.ready = false;
  CHECK(passes() == grpc_message(pb_number(1, 2)));
  CHECK(passes() == "");
  script.handler.ready = true;
  CHECK(passes() == grpc_message(pb_number(1, 1)));
  // One we do not know may come to be, says the protocol: the call stays open.
  const auto other = script.say(h2_call(3, kWatch, pb_bytes(1, "etcdserverpb.KV")));
  CHECK(data_of(other, 3) == grpc_message(pb_number(1, 3)));
}

TEST_CASE("grpc: each call is counted once, by its method and how it ended") {
  GreetedScript script;
  const auto ended = [&script](GrpcMethod method, GrpcCode code) {
    return script.context.counts
        .grpc_handled[static_cast<std::size_t>(method)][static_cast<std::size_t>(code)];
  };
  script.say(h2_call(1, "/etcdserverpb.KV/Put", pb_bytes(1, "k")));
  script.say(h2_call(3, "/etcdserverpb.KV/Put", ""));  // without a key
  script.say(h2_call(5, "/etcdserverpb.Lease/LeaseKeepAlive", pb_number(1, 7)));
  CHECK(ended(GrpcMethod::kPut, GrpcCode::kOk) == 1);
  CHECK(ended(GrpcMethod::kPut, GrpcCode::kInvalidArgument) == 1);
  CHECK(ended(GrpcMethod::kLeaseKeepAlive, GrpcCode::kOk) == 1);
  script.handler.defer_answers = true;
  for (const std::uint32_t stream : {7u, 9u, 11u}) {
    script.say(h2_call(stream, "/etcdserverpb.KV/Range", pb_bytes(1, "k")));
  }
  CHECK(ended(GrpcMethod::kRange, GrpcCode::kOk) == 0);
  script.say(h2_frame(kResetStream, 0, 7, h2_number(8)));
  CHECK(ended(GrpcMethod::kRange, GrpcCode::kCanceled) == 1);
  script.handler.answer_waiting();
  CHECK(ended(GrpcMethod::kRange, GrpcCode::kOk) == 2);
  script.say(h2_call(13, "/etcdserverpb.KV/Range", pb_bytes(1, "k")));
  script.session.reset();
  CHECK(ended(GrpcMethod::kRange, GrpcCode::kCanceled) == 2);
  CHECK(ended(GrpcMethod::kRange, GrpcCode::kOk) == 2);
}

}  // namespace capstan::net
