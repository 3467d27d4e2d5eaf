// The front door behind TLS: every protocol as without, and a sentence for who takes the wrong one.
#include <doctest/doctest.h>

#include "core/util/trace.h"
#include "net/io/tls_refusal.h"
#include "tests/net/door/entrance.h"

namespace capstan::net {

using namespace door_test;
using namespace test;
using namespace tls_test;

namespace {

// The certificates come first, because the listener needs them.
struct TlsEntrance : Files, Entrance {
  explicit TlsEntrance(bool tls = true) : Entrance(options_with(*this, tls)) {
    set_trace_sink([this](std::string_view line) { traced.emplace_back(line); });
  }
  ~TlsEntrance() { set_trace_sink(nullptr); }

  static DoorOptions options_with(const Files& files, bool tls) {
    TlsOptions with = files.server();
    with.protocols = {"http/1.1", "h2"};
    DoorOptions options;
    if (tls) options.tls = loaded(with);
    return options;
  }
  std::shared_ptr<TlsContext> caller(const std::string& protocol) const {
    TlsOptions with = client();
    with.protocols = {protocol};
    return loaded(with);
  }

  std::vector<std::string> traced;
};

}  // namespace

TEST_CASE("door, tls: gRPC calls of every size are answered, many at once") {
  TlsEntrance at;
  const auto grpc = at.connect(at.caller("h2"));
  CHECK(at.round_trip_40_mb(*grpc) == 40'000'000);
  CHECK(at.door->counts().tls_refused == 0);
}

TEST_CASE("door, tls: HTTP/1.1 is answered, and its connection is kept") {
  TlsEntrance at;
  const auto tls = at.caller("http/1.1");
  for (int i = 0; i < 3; ++i) {
    const auto response = at.fetch(at.call_of("/health", tls));
    REQUIRE(response);
    CHECK(response->status == 200);
  }
  CHECK(at.door->counts().accepted == 1);
}

TEST_CASE("door, tls: plaintext HTTP/1.1 gets a 400 that says https://") {
  TlsEntrance at;
  RawClient client(at.loop, at.port);
  client.stream->write("GET /health HTTP/1.1\r\nHost: x\r\n\r\n");
  REQUIRE(at.until([&] { return client.why.has_value(); }));
  CHECK(client.got.starts_with("HTTP/1.1 400 Bad Request\r\n"));
  CHECK(client.got.ends_with("plaintext request sent to a TLS port: use https://.\n"));
  CHECK(at.door->counts().tls_refused == 1);
  REQUIRE(at.traced.size() == 1);
  CHECK(at.traced[0].find("sent plaintext to a TLS port: use https://") != std::string::npos);
  REQUIRE(at.until([&] { return at.door->counts().open_unknown == 0; }));
}

TEST_CASE("door, tls: a plaintext gRPC client gets a GOAWAY that says https://") {
  TlsEntrance at;
  RawClient client(at.loop, at.port);
  client.stream->write(ByteView("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\4\0\0\0\0\0", 33));
  REQUIRE(at.until([&] { return client.why.has_value(); }));
  CHECK(client.got.starts_with(std::string("\0\0\0\4\0\0\0\0\0", 9)));
  CHECK(client.got.find(std::string("\7\0\0\0\0\0\0\0\0\0\0\0\0\x0c", 14)) == 12);
  CHECK(client.got.ends_with("use https://"));
  // Our own client reads it as any: the call was certainly not applied.
  CHECK(at.range(*at.connect(), {}).outcome == Outcome::kFailed);
}

TEST_CASE("door: TLS where there is none gets an alert at once, and is traced") {
  TlsEntrance at(false);
  RawClient raw(at.loop, at.port);
  raw.stream->write(ByteView("\x16", 1));  // the first byte tells
  REQUIRE(at.until([&] { return raw.why.has_value(); }));
  CHECK(raw.got == tls_refusal_alert());
  CHECK(at.traced.size() == 1);
  CHECK(at.traced[0].find("used TLS on a plaintext port: use http://") != std::string::npos);
  RawClient dialled(at.loop, at.port, at.caller("h2"));
  REQUIRE(at.until([&] { return dialled.why.has_value(); }));
  CHECK(dialled.why_text.ends_with(
      "it rejected the handshake; the port may not use TLS, or may require a client certificate"));
  CHECK(at.door->counts().tls_refused == 2);
  CHECK(at.traced.size() == 1);  // a crowd is one line every few seconds
}

TEST_CASE("door, tls: HttpClient says what is wrong, and that nothing was looked at") {
  TlsEntrance at;
  const auto plain = at.fetch(at.call_of("/health"));
  REQUIRE(plain);
  CHECK(plain->status == 400);
  CHECK(plain->body.starts_with(kTlsPortText));
  const auto refused = at.fetch(at.call_of("/health", loaded(at.distrusting_client())));
  REQUIRE(!refused);
  CHECK(refused.error().code == ErrorCode::kMismatch);
  CHECK(refused.error().context.contains("its certificate is not signed by --cacert="));
}

}  // namespace capstan::net
