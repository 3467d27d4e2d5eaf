#include "core/storage/background.h"

#include <doctest/doctest.h>
#include <sched.h>

#include "tests/support/skip.h"

namespace capstan::net {
namespace {

TEST_CASE("background: a thread gives way, and comes back by itself or when its time is up") {
  Background background;
  const int before = ::sched_getscheduler(0);
  background.begin(5 * kSecond);
  const bool may = ::sched_getscheduler(0) == SCHED_IDLE;
  background.look(5 * kSecond + Background::kPatience - 1);
  CHECK(::sched_getscheduler(0) == (may ? SCHED_IDLE : before));
  background.look(5 * kSecond + Background::kPatience);
  CHECK(::sched_getscheduler(0) == before);
  background.end();
  CHECK(::sched_getscheduler(0) == before);
  background.begin(9 * kSecond);
  background.end();
  CHECK(::sched_getscheduler(0) == before);
  if (!may) capstan::test::skip("this user may not restore the priority of a thread");
}

}  // namespace
}  // namespace capstan::net
