#include "cp/engine/membership.h"

#include <doctest/doctest.h>

#include <cstdint>
#include <vector>

#include "tests/cp/engine/rig.h"

namespace capstan::cp {
namespace {

TEST_CASE_FIXTURE(test::FollowerRig, "membership: a peer is greeted once for each of its starts") {
  CHECK(!members.refresh());
  CHECK(members.peers() == std::vector{test::k2, test::k3});
  CHECK(members.name_of(test::k3) == "n3");
  Hello hello;
  for (const std::uint64_t nonce : {7U, 7U, 8U}) {
    hello.own.nonce = nonce;
    members.on_hello(test::k2, hello);
  }
  CHECK(take<Hello>().size() == 2);
}

}  // namespace
}  // namespace capstan::cp
