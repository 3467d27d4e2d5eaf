// A client listener on a free port with a fake node behind it, and clients for it on the same loop.
#pragma once

#include <doctest/doctest.h>

#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <utility>

#include "net/client/grpc_client.h"
#include "net/client/http_client.h"
#include "net/door/door.h"
#include "tests/net/io/stream_pair.h"
#include "tests/support/fake_handler.h"

namespace capstan::net::door_test {

using stream_test::RawClient;

struct Entrance {
  explicit Entrance(DoorOptions options = {}) {
    options.listen = {{"127.0.0.1", 0}};
    auto opened = Door::open(loop, handler, handler, std::move(options));
    REQUIRE(opened);
    door = std::move(*opened);
    port = door->ports()[0];
  }

  bool until(const std::function<bool()>& holds) { return test::run_until(loop, holds); }
  // Passes a callback to `start` and returns the value that the callback receives.
  template <class T>
  T await(const auto& start) {
    std::optional<T> got;
    start([&got](T value) { got = std::move(value); });
    REQUIRE(until([&] { return got.has_value(); }));
    return *std::move(got);
  }

  std::unique_ptr<GrpcClient> connect(std::shared_ptr<TlsContext> tls = nullptr) {
    return GrpcClient::connect(loop, "127.0.0.1", port, nullptr, std::move(tls));
  }
  GrpcReply put(GrpcClient& grpc, const std::string& key, Micros deadline = 0) {
    return await<GrpcReply>([&](auto done) { grpc.put({key, "v"}, {deadline, ""}, done); });
  }
  GrpcReply range(GrpcClient& grpc, const KeyRange& keys) {
    return await<GrpcReply>([&](auto done) { grpc.range({keys}, {}, done); });
  }
  // Puts 40 values of 1 MB at once, reads them with one range and returns their total size.
  std::size_t round_trip_40_mb(GrpcClient& grpc) {
    int puts = 0;
    for (int i = 0; i < 40; ++i) {
      grpc.put({"k" + std::to_string(i), std::string(1'000'000, static_cast<char>('a' + i % 26))},
               {}, [&](const GrpcReply& r) { puts += r.outcome == Outcome::kOk; });
    }
    REQUIRE(until([&] { return puts == 40; }));
    std::size_t bytes = 0;
    for (const KeyValue& kv : range(grpc, {"k", "l"}).kvs) bytes += kv.value.size();
    return bytes;
  }

  HttpCall call_of(std::string path, std::shared_ptr<TlsContext> tls = nullptr) const {
    return {"127.0.0.1", port, std::move(tls), "GET", std::move(path), {}, {}};
  }
  Result<HttpResponse> fetch(const HttpCall& call) {
    return await<Result<HttpResponse>>([&](auto done) { http->call(call, done); });
  }

  Loop loop;
  test::FakeHandler handler;
  std::unique_ptr<Door> door;
  std::uint16_t port = 0;
  std::unique_ptr<HttpClient> http = HttpClient::create(loop);
};

}  // namespace capstan::net::door_test
