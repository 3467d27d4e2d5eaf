// What a stranger can send to the Redis side of the front door. The first byte says how the stream
// is cut into reads, the second whether the rest is the stream itself or lines of arguments that
// become well-formed requests, or indexes into the command table and a list of arguments.
#include <cstdint>
#include <cstdlib>
#include <string>

#include "core/util/coding.h"
#include "net/resp/resp_commands.h"
#include "net/resp/resp_server.h"
#include "net/resp/resp_text.h"
#include "tests/fuzz/door_talk.h"
#include "tests/fuzz/reached.h"

namespace {

using namespace capstan;

test::Reached requests("RESP");

std::string request_of(ByteView line) {
  std::string args;
  std::size_t count = 0;
  while (!line.empty()) {
    const ByteView arg = line.substr(0, line.find(' '));
    line.remove_prefix(std::min(arg.size() + 1, line.size()));
    args += '$' + std::to_string(arg.size()) + "\r\n" + std::string(arg) + "\r\n";
    ++count;
  }
  return '*' + std::to_string(count) + "\r\n" + args;
}

std::string table_commands(ByteView input) {
  constexpr std::size_t kKeys = 7;
  // clang-format off
  constexpr const char* kWords[] = {
      "a", "b", "c", "d", "e", "f", "g", "0", "1", "2", "-1", "-2", "1000", "2147483648",
      "9223372036854775807", "-9223372036854775808", "1.5", "1e308", "inf", "-inf", "(1", "[a", "-",
      "+", "*", "$", "$.a", "$.a.a", "$.b[-1]", R"({"a":null})", "nx", "xx", "gt", "get", "ex", "px",
      "incr", "count", "match", "limit", "rev", "byscore", "withscores", "weights", "replace"};
  // clang-format on
  const auto commands = net::resp_commands();
  std::string out;
  for (Reader script(input); script.ok() && !script.done();) {
    const net::RespCommand& command = commands[script.u8() % commands.size()];
    const int words = std::abs(command.arity) + (command.arity < 0 ? script.u8() % 5 : 0);
    std::string line(command.name);
    for (int i = 1; i < words; ++i) {
      line += ' ';
      line += kWords[script.u8() % (i == command.first_key ? kKeys : std::size(kWords))];
    }
    out += request_of(line);
  }
  return out;
}

std::string stream_of(std::uint8_t shape, ByteView rest) {
  if (shape % 3 == 0) return std::string(rest);
  if (shape % 3 == 1) return table_commands(rest);
  std::string out;
  while (!rest.empty()) {
    const ByteView line = rest.substr(0, rest.find('\n'));
    rest.remove_prefix(std::min(line.size() + 1, rest.size()));
    out += request_of(line);
  }
  return out;
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  if (size < 2) return 0;
  const std::string stream =
      stream_of(data[1], ByteView(reinterpret_cast<const char*>(data) + 2, size - 2));
  net::RespRequest request;
  requests.saw(request.read(stream) == net::RespRequest::Found::kRequest);
  test::talk(net::make_resp_session, stream, std::size_t{data[0]} + 1, (data[0] & 1) != 0);
  return 0;
}
