#include "node/machine/version_negotiator.h"

#include <doctest/doctest.h>

namespace capstan::node {

TEST_CASE("version negotiator") {
  using enum ClusterVersion;
  const MemberId n1{1}, n2{2}, n3{3};
  std::vector<Member> members{{n1, "n1"}, {n2, "n2"}, {n3, "n3"}};
  VersionNegotiator negotiator(n1, {k2, k1});
  const auto active = [&] {
    negotiator.update(members);
    return negotiator.versions().active;
  };
  negotiator.announced(n2, {k2, k1});
  CHECK(active() == k1);

  SUBCASE("waits for the last member") {
    negotiator.announced(n3, {k1, k1});
    CHECK(active() == k1);
    negotiator.announced(n3, {k2, k1});
    CHECK(active() == k2);
  }
  SUBCASE("does not wait for a removed member") {
    members.pop_back();
    CHECK(active() == k2);
  }
  SUBCASE("forgets the announcement of a disconnected member") {
    negotiator.disconnected(n2);
    negotiator.announced(n3, {k2, k1});
    CHECK(active() == k1);
  }
  SUBCASE("does not decide on a node that is not a member") {
    members = {{n2, "n2"}};
    CHECK(active() == k1);
  }
  SUBCASE("adopts a peer's active version and keeps it") {
    negotiator.announced(n2, {k2, k2});
    CHECK(active() == k2);
    negotiator.announced(n2, {k2, k1});
    negotiator.announced(n3, {k1, k1});
    CHECK(active() == k2);
  }
  SUBCASE("never exceeds the supported version") {
    negotiator = {n1, {k1, k1}};
    negotiator.announced(n2, {k2, k2});
    negotiator.announced(n3, {k2, k1});
    CHECK(active() == k1);
  }
}

}  // namespace capstan::node
