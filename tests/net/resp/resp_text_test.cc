#include "net/resp/resp_text.h"

#include <doctest/doctest.h>

#include <random>

#include "core/util/limits.h"

namespace capstan::net {

namespace {

using Found = RespRequest::Found;
using Args = std::vector<ByteView>;
using namespace std::string_literals;

std::string error_of(ByteView bytes, Found expected = Found::kError) {
  RespRequest request;
  REQUIRE(request.read(bytes) == expected);
  return request.error();
}

// Patterns as Redis's manual defines them, the slow and plain way.
bool matches(ByteView pattern, ByteView text) {
  if (pattern.empty()) return text.empty();
  if (pattern[0] == '*') {
    return matches(pattern.substr(1), text) || (!text.empty() && matches(pattern, text.substr(1)));
  }
  if (text.empty()) return false;
  if (pattern.starts_with("[ab]") || pattern.starts_with("[^a]")) {
    const bool fits = pattern[1] == '^' ? text[0] != 'a' : text[0] == 'a' || text[0] == 'b';
    return fits && matches(pattern.substr(4), text.substr(1));
  }
  if (pattern.starts_with("\\*"))
    return text[0] == '*' && matches(pattern.substr(2), text.substr(1));
  return (pattern[0] == '?' || pattern[0] == text[0]) && matches(pattern.substr(1), text.substr(1));
}

}  // namespace

TEST_CASE("resp: a request is read when its last byte is there, and no byte more") {
  const struct {
    std::string bytes;
    Args args;
  } kRequests[] = {
      {"*2\r\n$3\r\nGET\r\n$1\r\nk\r\n", {"GET", "k"}},
      {"*3\r\n$3\r\nSET\r\n$4\r\n\r\n\0*\r\n$0\r\n\r\n"s, {"SET", {"\r\n\0*", 4}, ""}},
      {"*0\r\n", {}},
      {"*-1\r\n", {}},
      {"get k\r\n", {"get", "k"}},
      {"  set k  \"a b\\x41\\n\\q\" 'it\\'s \\n' \n", {"set", "k", "a bA\nq", "it's \\n"}},
      {"\r\n", {}},
  };
  for (const auto& [bytes, args] : kRequests) {
    CAPTURE(bytes);
    RespRequest request;
    for (std::size_t size = 0; size < bytes.size(); ++size) {
      CAPTURE(size);
      CHECK(request.read(ByteView(bytes).substr(0, size)) == Found::kNothing);
    }
    const std::string more = bytes + "*1\r\n$4\r\nPING\r\n";
    REQUIRE(request.read(more) == Found::kRequest);
    CHECK(request.args() == args);
    CHECK(request.size() == bytes.size());
    REQUIRE(request.read(ByteView(more).substr(request.size())) == Found::kRequest);
    CHECK(request.args() == Args{"PING"});
  }
}

TEST_CASE("resp: a stream that makes no sense is refused as soon as that can be told") {
  CHECK(error_of("*x\r\n") == "ERR Protocol error: invalid multibulk length");
  CHECK(error_of("*1000001\r\n", Found::kTooLarge) ==
        "ERR Protocol error: invalid multibulk length; the limit is 1000000 arguments");
  CHECK(error_of("*" + std::string(40, '1')) == "ERR Protocol error: invalid multibulk length");
  CHECK(error_of("*1\r\nP") == "ERR Protocol error: expected '$', got 'P'");
  CHECK(error_of("*1\r\n$-1\r\n") == "ERR Protocol error: invalid bulk length");
  CHECK(error_of("*1\r\n$" + std::to_string(kRequestBytesMax + 1) + "\r\n", Found::kTooLarge) ==
        "ERR Protocol error: invalid bulk length; the limit is 1572864 bytes "
        "(--max-request-bytes)");
  CHECK(error_of("get \"k\r\n") == "ERR Protocol error: unbalanced quotes in request");
  CHECK(error_of("get \"k\"k\r\n") == "ERR Protocol error: unbalanced quotes in request");
  CHECK(error_of(std::string(kRespLineBytesMax, 'x')) ==
        "ERR Protocol error: too big inline request");

  // Each argument is small enough, all of them are not.
  const std::string mega = "$1000000\r\n" + std::string(1'000'000, 'x') + "\r\n";
  std::string all = "*100\r\n";
  while (all.size() <= 2 * kRequestBytesMax) all += mega;
  CHECK(error_of(all, Found::kTooLarge) ==
        "ERR Protocol error: the request is too large; the limit is 1572864 bytes");
}

TEST_CASE("resp: replies in both versions of the protocol") {
  const auto written = [](int version) {
    std::string out;
    RespWriter writer(out, version);
    writer.simple("OK");
    writer.error("ERR two\r\nlines");
    writer.number(-7);
    writer.bulk("a\r\n");
    writer.null();
    writer.null_array();
    writer.array(0);
    writer.map(2);
    return out;
  };
  const std::string same = "+OK\r\n-ERR two  lines\r\n:-7\r\n$3\r\na\r\n\r\n";
  CHECK(written(2) == same + "$-1\r\n*-1\r\n*0\r\n*4\r\n");
  CHECK(written(3) == same + "_\r\n_\r\n*0\r\n%2\r\n");
}

TEST_CASE("resp: patterns") {
  CHECK(matches_glob("h[a-c\\]]llo", "hbllo"));
  CHECK(matches_glob("h[a-c\\]]llo", "h]llo"));
  CHECK(matches_glob("h[c-a]llo", "hbllo"));  // as Redis has it
  CHECK_FALSE(matches_glob("h[^a-c]llo", "hbllo"));
  CHECK_FALSE(matches_glob("h[a-c", "hd"));
  CHECK(matches_glob("h[a-", "h-"));
  CHECK(glob_prefix("user:\\*1[ab]*") == "user:*1");
  CHECK(glob_prefix("") == "");

  // Against the plain way, on everything that a small alphabet gives.
  constexpr ByteView kParts[] = {"a", "b", "*", "?", "[ab]", "[^a]", "\\*"};
  std::minstd_rand random(1);
  int fitting = 0;
  for (int i = 0; i < 100'000; ++i) {
    std::string pattern, text;
    for (auto n = random() % 6; n > 0; --n) pattern += kParts[random() % std::size(kParts)];
    for (auto n = random() % 7; n > 0; --n) text += "ab*"[random() % 3];
    CAPTURE(pattern);
    CAPTURE(text);
    const bool expected = matches(pattern, text);
    REQUIRE(matches_glob(pattern, text) == expected);
    if (expected) REQUIRE(text.starts_with(glob_prefix(pattern)));
    fitting += expected;
  }
  CHECK(fitting > 5000);

  // The time does not explode where many stars meet a text that almost fits.
  std::string stars;
  for (int i = 0; i < 50; ++i) stars += "*a";
  CHECK_FALSE(matches_glob(stars + "b", std::string(10'000, 'a')));
}

}  // namespace capstan::net
