#include "node/lifecycle/peer_rejections.h"

#include <doctest/doctest.h>

namespace capstan::node {

TEST_CASE("peer rejections: any refusal stops a new node until a peer accepts it") {
  PeerRejections rejections;
  CHECK(!rejections.rejection(false, 3));
  rejections.refused({2}, false, {PeerRefusal::Cause::kFlags, "different cluster tokens"}, 0);
  CHECK(rejections.rejection(false, 3) == "different cluster tokens");
  rejections.connected({3});
  CHECK(!rejections.rejection(false, 3));
}

TEST_CASE("peer rejections: only a majority of its own cluster stops an established member") {
  PeerRejections rejections;
  rejections.refused({2}, false, {PeerRefusal::Cause::kRemoved, "n1 was removed from the cluster"},
                     0);
  rejections.refused({3}, true,
                     {PeerRefusal::Cause::kWrongAddress,
                      "n1 expected a different member at the address of n2: check --join"},
                     0);
  CHECK(!rejections.removed());
  rejections.refused({2}, true, {PeerRefusal::Cause::kDuplicate, "two running nodes are named n1"},
                     0);
  CHECK(!rejections.rejection(true, 2));
  CHECK(!rejections.rejection(true, 3));
  rejections.refused({3}, true, {PeerRefusal::Cause::kDuplicate, "two running nodes are named n1"},
                     0);
  CHECK(rejections.rejection(true, 3) == "two running nodes are named n1");
}

TEST_CASE("peer rejections: only the reporting peer withdraws a removal") {
  PeerRejections rejections;
  rejections.refused(
      {2}, true,
      {PeerRefusal::Cause::kRemoved, "n1 was removed from the cluster and should be stopped"}, 0);
  rejections.connected({3});
  CHECK(rejections.removed());
  rejections.connected({2});
  CHECK(!rejections.removed());
}

TEST_CASE("peer rejections: a member outside the local list can name a duplicate") {
  PeerRejections rejections;
  rejections.refused({5}, true, {PeerRefusal::Cause::kDuplicate, "two running nodes are named n1"},
                     0);
  rejections.expire({{1}, {2}, {3}}, false, kTick);
  CHECK(rejections.duplicate());
  rejections.expire({{1}, {2}, {3}}, false, 60 * kSecond);
  CHECK(!rejections.duplicate());
}

TEST_CASE("peer rejections: a peer stays a holder until it says that it is empty") {
  PeerRejections rejections;
  rejections.refused({2}, false, {.text = "TLS handshake failed"}, 0);
  CHECK(rejections.holders().at({2}).data == PeerData::kUnknown);
  rejections.add_holder({2});
  rejections.refused({2}, false, {.text = "TLS handshake failed"}, 0);
  rejections.connected({3});
  rejections.expire({{1}, {2}, {3}}, true, 60 * kSecond);
  CHECK(rejections.holders().at({2}).data == PeerData::kCluster);
  rejections.refused({2}, false, {.text = "another token", .data = PeerData::kNone}, 0);
  CHECK(rejections.holders().empty());
}

}  // namespace capstan::node
