#include "lab/program/redis_command.h"

#include <doctest/doctest.h>

namespace capstan::lab {
namespace {

TEST_CASE("redis command: the keys come from the command table") {
  using Keys = std::vector<std::string>;
  const auto keys = [](const net::RespArgs& args) { return RedisCommand::of(args, "").keys; };
  CHECK(keys({"mset", "a", "1", "b", "2"}) == Keys{"a", "b"});
  CHECK(keys({"BLPOP", "a", "b", "0"}) == Keys{"a", "b"});
  CHECK(keys({"lmpop", "2", "a", "b", "left"}) == Keys{"a", "b"});
  CHECK(keys({"eval", "return 1", "1", "a", "b"}) == Keys{"a"});
  CHECK(keys({"evalsha", "digest", "9223372036854775807", "a"}) == Keys{"a"});
  CHECK(keys({"publish", "channel", "a"}).empty());
  CHECK(keys({"get"}).empty());
  CHECK(keys({"unknown", "a"}).empty());
}

TEST_CASE("redis command: its text omits passwords and binary values") {
  const auto text = [](const net::RespArgs& args) { return RedisCommand::of(args, "").text; };
  CHECK(text({"auth", "root", "secret"}) == "AUTH ...");
  CHECK(text({"set", "k\x01", "\x80\x04\x95", "nx"}) == R"(SET k\x01 <3 bytes> nx)");
  CHECK(text({"eval", "local a\n    return a", "0"}) == R"(EVAL "local a return a" 0)");
}

}  // namespace
}  // namespace capstan::lab
