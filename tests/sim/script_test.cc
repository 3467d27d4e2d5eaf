#include <doctest/doctest.h>

#include <string>
#include <variant>
#include <vector>

#include "datatypes/script_call.h"
#include "tests/sim/quiet_cluster.h"

namespace capstan::sim {
namespace {

struct ScriptCluster : QuietCluster {
  explicit ScriptCluster(Mode mode) : QuietCluster(mode) {
    if (mode == Mode::kCp) return;
    REQUIRE(insist(0, KeyspaceRequest{.action = KeyspaceRequest::Action::kConfigure,
                                      .rule = {.scripts = ScriptRule::kWrite}}));
  }

  // Returns the script's result in RESP.
  std::string eval(int node, ByteView source, bool read_only = false) {
    const ScriptCall call{.source = source, .keys = {"h"}, .read_only = read_only};
    const auto reply = insist(node, TxnRequest{{}, {{call.request()}}, {}, true});
    REQUIRE(reply);
    const auto& result = std::get<DataResult>(std::get<TxnResult>(reply->body).responses[0].result);
    return std::get<std::string>(std::get<std::vector<DataResult>>(result.value)[0].value);
  }
};

TEST_CASE("scripts: the empty key reads as a missing key") {
  const capstan::test::KeyLayout keys;
  for (const Mode mode : {Mode::kCp, Mode::kAp}) {
    CHECK(ScriptCluster(mode).eval(0, "return redis.pcall('get', '')") == "$-1\r\n");
  }
}

TEST_CASE("scripts: every write of an AP script is applied") {
  ScriptCluster world(Mode::kAp);
  world.eval(0, "for i = 1, 3 do redis.call('hset', KEYS[1], i, i) end");
  CHECK(world.eval(0, "return redis.call('hlen', KEYS[1])", true) == ":3\r\n");
}

TEST_CASE("scripts: every CP member sees the same time") {
  ScriptCluster world(Mode::kCp);
  const std::string time =
      world.eval(0, "local t = redis.call('time')[2] redis.call('hset', KEYS[1], 'f', t) return t");
  for (int node = 0; node < world.cluster.size(); ++node) {
    CHECK(world.eval(node, "return redis.call('hget', KEYS[1], 'f')", true) == time);
  }
}

}  // namespace
}  // namespace capstan::sim
