#include "net/io/read_share.h"

#include <doctest/doctest.h>

namespace capstan::net {

TEST_CASE("read share: a member gets its own time and as many bytes as the clients") {
  ReadShare share;
  share.add(100, kSecond, 2 * kSecond);  // others have delayed the first read
  CHECK(!share.is_used_up(0));
  share.add(100, kSecond, 2 * kSecond + ReadShare::kTime);
  CHECK(share.is_used_up(200));
  CHECK(!share.is_used_up(201));

  share.add(10, 3 * kSecond, 3 * kSecond);
  CHECK(!share.is_used_up(0));
  share.add(10, 3 * kSecond, 4 * kSecond);
  CHECK(share.is_used_up(20));
  CHECK(!share.is_used_up(21));
}

}  // namespace capstan::net
