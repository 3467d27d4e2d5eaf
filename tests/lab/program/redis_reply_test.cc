#include "lab/program/redis_reply.h"

#include <doctest/doctest.h>

#include <utility>

namespace capstan::lab {
namespace {

TEST_CASE("redis reply: each reply ends at its last byte, however the stream is divided") {
  const std::string long_value(60, 'x');
  const std::pair<std::string, std::string> replies[] = {
      {"+OK\r\n", "OK"},
      {"$0\r\n\r\n", "\"\""},
      {"$4\r\n\r\n:1\r\n", R"("\x0d\x0a:1")"},
      {"$-1\r\n", "nil"},
      {"*-1\r\n", "nil"},
      {"_\r\n", "nil"},
      {"*0\r\n", "[]"},
      {"-ERR no\r\n", "ERR no"},
      {"*2\r\n$1\r\n7\r\n*2\r\n:1\r\n$-1\r\n", "[7 1 nil]"},
      {"%2\r\n+a\r\n,1.5\r\n+b\r\n~2\r\n#t\r\n=5\r\ntxt:c\r\n", "[a 1.5 b t...]"},
      {"$60\r\n" + long_value + "\r\n", '"' + long_value.substr(0, 48) + "...\""},
      {'+' + long_value + long_value + "\r\n", long_value.substr(0, 48) + "..."},
  };
  for (const std::size_t piece : {1U, 2U, 5U, 1000U}) {
    RedisReplyReader reader;
    for (const auto& [bytes, text] : replies) {
      CAPTURE(bytes);
      const std::string stream = bytes + "+next\r\n";
      std::optional<RedisReply> reply;
      std::size_t used = 0;
      while (!reply && used < stream.size()) {
        ByteView part = ByteView(stream).substr(used, piece);
        used += part.size();
        reply = reader.read(part);
        used -= part.size();
      }
      CHECK(used == bytes.size());
      CHECK(reply.value_or(RedisReply()).text() == text);
    }
  }
}

}  // namespace
}  // namespace capstan::lab
