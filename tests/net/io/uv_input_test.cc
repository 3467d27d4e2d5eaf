#include "net/io/uv_input.h"

#include <doctest/doctest.h>
#include <fcntl.h>
#include <unistd.h>

#include <string>

#include "tests/support/loop_until.h"

namespace capstan::net {
namespace {

TEST_CASE("input: what waits in a pipe is read within a turn, then its end") {
  Loop loop;
  int ends[2];
  REQUIRE(::pipe(ends) == 0);
  std::string heard;
  bool ended = false;
  {
    const auto input = Input::open(loop, ends[0], [&](ByteView bytes) {
      CHECK(!ended);
      heard += bytes;
      ended = bytes.empty();
    });
    REQUIRE(input);
    REQUIRE(::write(ends[1], "one\ntw", 6) == 6);
    CHECK(test::run_until(loop, [&] { return heard == "one\ntw"; }));
    ::close(ends[1]);
    CHECK(test::run_until(loop, [&] { return ended; }));
  }
  CHECK(::close(ends[0]) == 0);  // it was not the input's to close
}

TEST_CASE("input: a file cannot be waited for") {
  Loop loop;
  const int file = ::open("/proc/self/exe", O_RDONLY | O_CLOEXEC);
  const auto input = Input::open(loop, file, [](ByteView) {});
  REQUIRE(!input);
  CHECK(input.error().code == ErrorCode::kInvalid);
  ::close(file);
}

}  // namespace
}  // namespace capstan::net
