#include "net/io/uv_tcp_dial.h"

#include <doctest/doctest.h>

#include "tests/support/loop_until.h"

namespace capstan::net {

TEST_CASE("dialer: it hands over a connected socket, and is silent once destroyed") {
  Loop loop;
  const auto listener = TcpListener::listen(loop, "127.0.0.1", 0, [](auto) {});
  for (const char* host : {"127.0.0.1", "localhost"}) {
    Dialer(loop.state()).start(host, (*listener)->port(), [](auto&) { FAIL_CHECK("cancelled"); });
    Dialer dialer(loop.state());
    TcpHandle* socket = nullptr;
    dialer.start(host, (*listener)->port(), [&](auto& result) { socket = result.value(); });
    REQUIRE(test::run_until(loop, [&] { return socket != nullptr; }));
    CHECK(prepare_socket(socket) == (*listener)->address());
    close_handle(socket, false);
  }
}

}  // namespace capstan::net
