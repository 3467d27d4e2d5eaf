// Lines as people type them, walked in both modes and beside a real Redis: what they see is the
// same.
#pragma once

#include <doctest/doctest.h>

#include <chrono>
#include <cstdint>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "tests/app/processes.h"
#include "tests/support/asked.h"
#include "tests/support/checkout/source_dir.h"
#include "tests/support/free_ports.h"

namespace capstan::node::redis {

struct Line {
  std::string what, says;
};

inline const std::string kConditionRefusedInAp =
    "(error) ERR refused: conditional writes require CP mode. In AP mode another replica could "
    "accept a conflicting write concurrently. Not applied. Omit the condition, use CP mode, or "
    "let each replica decide with --conditions=local\n";

// A real Redis, alone. Its tools' package has the whole program, under the name of a tool.
class RealRedis {
 public:
  RealRedis()
      : port_(std::to_string(test::free_ports(1, 1)[0])),
        server_("bash -c 'exec -a redis-server /usr/bin/redis-check-rdb --port " + port_ +
                " --save \"\" --dir " + directory_.path() + "'") {
    for (int i = 0; i < 3000 && said_by("redis-cli -p " + port_ + " ping 2>&1") != "PONG\n"; ++i) {
    }
  }
  const std::string& port() const { return port_; }

 private:
  test::TempDir directory_;
  std::string port_;
  Beside server_;
};

// Whether a positive TTL is below the expected one by no more than the time that has passed.
inline bool has_counted_down(const std::string& said, const std::string& expected,
                             std::chrono::steady_clock::time_point since) {
  const auto seconds = [](const std::string& reply) {
    constexpr std::string_view kPrefix = "(integer) ";
    return reply.starts_with(kPrefix) ? std::stoll(reply.substr(kPrefix.size())) : -1;
  };
  const auto passed = (std::chrono::steady_clock::now() - since) / std::chrono::seconds(1) + 1;
  const auto short_by = seconds(expected) - seconds(said);
  return seconds(said) > 0 && short_by > 0 && short_by <= passed;
}

enum class Judge : std::uint8_t { kRedis, kNone };  // none: Debian's Redis does not have it
// In a line $port is the one that is asked. In `says_in_ap` only lines that differ there.
inline void walk(const std::vector<Line>& lines, const std::vector<Line>& says_in_ap = {},
                 Judge judge = Judge::kRedis) {
  if (!installed("/usr/bin/redis-cli")) return;
  const auto walk_at = [&](const std::string& port, bool ap) {
    CAPTURE(port);
    const auto began = std::chrono::steady_clock::now();
    for (const Line& line : lines) {
      CAPTURE(line.what);
      std::string says = line.says;
      for (const Line& other : says_in_ap) {
        if (ap && other.what == line.what) says = other.says;
      }
      const std::string said = said_by("export port=" + port + "; " + line.what + " 2>&1");
      if (line.what.contains(" ttl ") && has_counted_down(said, says, began)) continue;
      CHECK(said == says);
    }
  };
  for (const Mode mode : {Mode::kCp, Mode::kAp}) {
    CAPTURE(static_cast<int>(mode));
    const TestCluster cluster(mode, 3);
    // Until there is a leader, and this node knows it: no such key.
    REQUIRE(cluster.run_until(3, {"get", "nothing", "--node=n2"}).exit == 3);
    // A follower or the leader: either takes everything.
    walk_at(cluster.port(1), mode == Mode::kAp);
  }
  // It is the same beside every build; the slow ones look for faults of memory and threads.
  if (judge == Judge::kNone || test::share_of(100) < 100) return;
  const RealRedis redis;
  walk_at(redis.port(), false);
}

inline Line cli(const std::string& command, std::string says) {
  return {"redis-cli --no-raw -p $port " + command, std::move(says)};
}

inline Line python(const std::string& part, std::string says) {
  return {"/usr/bin/python3 " + capstan::test::source_dir() +
              "/tests/app/python/redis_walk.py 127.0.0.1:$port " + part,
          std::move(says)};
}

inline Line ioredis(std::string says) {
  return {"NODE_PATH=" + npm_modules() + " node " + capstan::test::source_dir() +
              "/tests/app/npm/redis_walk.js $port",
          std::move(says)};
}

}  // namespace capstan::node::redis
