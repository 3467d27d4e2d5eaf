// etcd's Watch stream over HTTP/2, against a scripted stream of watches.
#include <doctest/doctest.h>

#include "net/grpc/grpc_messages.h"
#include "net/grpc/grpc_server.h"
#include "tests/net/grpc/h2_script.h"

namespace capstan::net {

using namespace test;

namespace {

constexpr std::string_view kWatch = "/etcdserverpb.Watch/Watch";

struct Watching : GreetedScript {
  std::vector<H2Frame> open(const Headers& more = {}) { return say(h2_open(1, kWatch, more)); }
  std::vector<H2Frame> ask(std::string_view message) {
    return say(h2_frame(kData, 0, 1, grpc_message(message)));
  }
  std::vector<H2Frame> tell(WatchMessage message) {
    watches.say.push_back(std::move(message));
    watches.ready();
    return hear();
  }
};

WatchMessage event(std::string key, std::string value) {
  WatchMessage message;
  message.header.revision = {7};
  WatchEvent put;
  put.kv.key = std::move(key);
  put.kv.value = std::move(value);
  put.kv.mod_revision = {7};
  message.events.push_back(std::move(put));
  return message;
}

std::string payload_of(const std::vector<H2Frame>& frames) { return data_of(frames, 1); }

const std::string kCreate = pb_bytes(1, pb_bytes(1, "k") + pb_bytes(2, "l") + pb_number(3, 5) +
                                            pb_number(4, 1) + pb_bytes(5, std::string(1, '\1')) +
                                            pb_number(6, 1) + pb_number(7, 9) + pb_number(8, 1));

}  // namespace

TEST_CASE("grpc watch: headers come at once, messages as they are said, in the client's shape") {
  Watching watching;
  const auto opened = watching.open({{"hasleader", "true"}});
  REQUIRE(first_of(opened, kHeaders) != nullptr);
  CHECK(first_of(opened, kHeaders)->headers.at("content-type") == "application/grpc");
  CHECK(watching.watches.require_leader);
  watching.ask(kCreate);
  REQUIRE(watching.watches.created.size() == 1);
  const WatchRequest& asked = watching.watches.created[0];
  CHECK(asked.range.key == "k");
  CHECK(asked.range.end == "l");
  CHECK(asked.start_revision == 5);
  CHECK(asked.progress_notify);
  CHECK(asked.no_delete);
  CHECK(!asked.no_put);
  CHECK(asked.prev_kv);
  CHECK(asked.id == 9);
  CHECK(asked.fragment);

  WatchMessage created;
  created.header.revision = {7};
  created.id = 9;
  created.created = true;
  CHECK(payload_of(watching.tell(created)) ==
        grpc_message(pb_bytes(1, pb_number(3, 7)) + pb_number(2, 9) + pb_number(3, 1)));
  WatchMessage put = event("k", "v");
  put.id = 9;
  KeyValue old;
  old.key = "k";
  old.value = "u";
  put.events[0].prev = old;
  WatchEvent erased;
  erased.deleted = true;
  erased.kv.key = "k2";
  erased.kv.mod_revision = {7};
  put.events.push_back(erased);
  CHECK(payload_of(watching.tell(put)) ==
        grpc_message(
            pb_bytes(1, pb_number(3, 7)) + pb_number(2, 9) +
            pb_bytes(11, pb_bytes(2, pb_bytes(1, "k") + pb_number(3, 7) + pb_bytes(5, "v")) +
                             pb_bytes(3, pb_bytes(1, "k") + pb_bytes(5, "u"))) +
            pb_bytes(11, pb_number(1, 1) + pb_bytes(2, pb_bytes(1, "k2") + pb_number(3, 7)))));
  WatchMessage gone;
  gone.id = 9;
  gone.canceled = true;
  gone.compacted = {12};
  gone.cancel_reason = "why";
  CHECK(payload_of(watching.tell(gone)) ==
        grpc_message(pb_bytes(1, "") + pb_number(2, 9) + pb_number(4, 1) + pb_number(5, 12) +
                     pb_bytes(6, "why")));
}

TEST_CASE("grpc watch: requests come in any pieces, several in one, and not all in the first") {
  Watching watching;
  watching.open();
  const std::string all = grpc_message(kCreate) + grpc_message(pb_bytes(2, pb_number(1, 9))) +
                          grpc_message(pb_bytes(3, "")) + grpc_message("");
  watching.say(h2_frame(kData, 0, 1, all));
  for (const char c : all) watching.say(h2_frame(kData, 0, 1, std::string(1, c)));
  CHECK(watching.watches.created.size() == 2);
  CHECK(watching.watches.canceled == std::vector<std::int64_t>{9, 9});
  CHECK(watching.watches.progress == 2);
  CHECK(watching.context.counts.buffered_bytes == 0);
}

TEST_CASE("grpc watch: a half-close ends nothing, a reset everything") {
  Watching watching;
  watching.open();
  watching.say(h2_frame(kData, kEndStream, 1, grpc_message(kCreate)));
  CHECK(watching.watches.created.size() == 1);
  CHECK(!payload_of(watching.tell(event("k", "v"))).empty());
  CHECK(watching.watches.open == 1);
  watching.say(h2_frame(kResetStream, 0, 1, h2_number(8)));
  CHECK(watching.watches.open == 0);
  CHECK(watching.session->requests_in_flight() == 0);
  watching.watches.ready();  // late, and harmless
  CHECK(of_stream(watching.hear(), 1).empty());
}

TEST_CASE("grpc watch: what does not fit the client's window waits with the node, not here") {
  Watching watching;
  watching.open();
  for (int i = 0; i < 10; ++i) watching.watches.say.push_back(event("k", std::string(30'000, 'x')));
  watching.watches.ready();
  std::size_t bytes = payload_of(watching.hear()).size();
  CHECK(bytes == 65'535);
  CHECK(watching.watches.say.size() == 7);
  CHECK(watching.context.counts.waiting_out_bytes < 30'100);
  for (int i = 0; i < 10; ++i) {
    watching.session->receive(h2_frame(kWindowUpdate, 0, 0, h2_number(30'000)) +
                              h2_frame(kWindowUpdate, 0, 1, h2_number(30'000)));
    bytes += payload_of(watching.hear()).size();
  }
  CHECK(bytes > 300'000);
  CHECK(watching.watches.say.empty());
  CHECK(watching.context.counts.waiting_out_bytes == 0);
}

TEST_CASE("grpc watch: one that asked for fragments gets a large message in parts") {
  for (const bool may_split : {false, true}) {
    Watching watching;
    watching.open();
    watching.session->receive(h2_frame(kWindowUpdate, 0, 0, h2_number(1 << 26)) +
                              h2_frame(kWindowUpdate, 0, 1, h2_number(1 << 26)));
    WatchMessage large = event("k", std::string(900'000, 'x'));
    for (int i = 0; i < 5; ++i) large.events.push_back(large.events[0]);
    large.may_split = may_split;
    const std::vector<std::string> parts = messages_of(watching.tell(large), 1);
    REQUIRE(parts.size() == (may_split ? 3 : 1));
    if (!may_split) continue;
    for (const std::string& part : parts) CHECK(part.size() <= kGrpcMessageBytesMax);
    // fragment: true on all but the last
    CHECK(parts.front().substr(0, 40).contains(pb_number(7, 1)));
    CHECK(!parts.back().substr(0, 40).contains(pb_number(7, 1)));
  }
}

TEST_CASE("grpc watch: it ends with a status, and says what is left before") {
  Watching watching;
  SUBCASE("no leader") {
    watching.open();
    WatchMessage last;
    last.end = Refusal{Reason::kNoLeader, "nobody leads"};
    watching.watches.say.push_back(event("k", "v"));
    const auto frames = watching.tell(last);
    CHECK(payload_of(frames).size() > 5);
    CHECK(status_of(frames, 1) == "14");
    CHECK(watching.watches.open == 0);
  }
  SUBCASE("the deadline of the call") {
    watching.open({{"grpc-timeout", "1S"}});
    watching.advance(2 * kSecond);
    CHECK(status_of(watching.hear(), 1) == "4");
    CHECK(watching.watches.open == 0);
  }
  SUBCASE("the node stops") {
    watching.open();
    watching.session->shut();
    CHECK(status_of(watching.hear(), 1) == "14");
    CHECK(watching.session->finished());
  }
  SUBCASE("bytes that are no request") {
    watching.open();
    CHECK(status_of(watching.ask("\xff\xff"), 1) == "13");
    CHECK(watching.watches.open == 0);
    CHECK(watching.context.counts.buffered_bytes == 0);
  }
  SUBCASE("a message that is too large") {
    watching.open();
    const auto frames = watching.say(h2_frame(kData, 0, 1, std::string("\0\x7f\0\0\0", 5)));
    CHECK(status_of(frames, 1) == "8");
  }
}

}  // namespace capstan::net
