#include "net/io/uv_resolver.h"

#include <doctest/doctest.h>

#include <memory>
#include <mutex>
#include <string>

#include "tests/support/loop_until.h"

namespace capstan::net {

TEST_CASE("resolver: the last good address outlasts failed and hanging lookups") {
  struct NameServer {
    std::mutex mutex;
    Resolved answer = std::unexpected("no such name");
  };
  const auto server = std::make_shared<NameServer>();
  Loop loop;
  Resolver resolver(loop, [server](const std::string&) {
    const std::lock_guard lock(server->mutex);
    return server->answer;
  });
  const auto set = [&](const Resolved& answer) {
    const std::lock_guard lock(server->mutex);
    server->answer = answer;
  };
  // It asks again every 50 ms, as a peer's dialler does.
  const auto ask = [&](const std::string& host) {
    const auto text = std::make_shared<std::string>();
    for (int i = 0; i < 200 && text->empty(); ++i) {
      resolver.resolve(host, text, [&result = *text](const Resolved& found) {
        result = found ? ip_text(found->front()) : found.error();
      });
      capstan::test::run_for(loop, 50 * kMillisecond);
    }
    return *text;
  };
  const auto becomes = [&](const std::string& address) {
    set(resolve_blocking(address));
    for (int i = 0; i < 200; ++i) {
      if (ask("n1") == address) return true;
    }
    return false;
  };

  CHECK(ask("n1") == "no such name");
  REQUIRE(becomes("127.0.0.1"));
  set(std::unexpected("server failure"));
  CHECK(ask("n1") == "127.0.0.1");
  CHECK(ask("n2") == "server failure");
  {
    const std::lock_guard hangs(server->mutex);
    CHECK(ask("n1") == "127.0.0.1");
  }
  CHECK(becomes("127.0.0.2"));
}

}  // namespace capstan::net
