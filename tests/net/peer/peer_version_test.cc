// Cluster versions and clock offsets on real connections.
#include <doctest/doctest.h>

#include "net/peer/peer_clock.h"
#include "net/peer/peer_hello.h"
#include "tests/net/peer/peer_cluster.h"

namespace capstan::net {
namespace {

peer_test::Connected with_versions(ClusterVersion first, ClusterVersion second) {
  return peer_test::Connected(2, [&](PeerOptions& options) {
    options.versions.supported = options.self == MemberId{1} ? first : second;
    options.election_timeout = 10 * kSecond;
  });
}

TEST_CASE("peer versions: an activation arrives before later frames, also after dropped ones") {
  using enum ClusterVersion;
  auto c = with_versions(k2, k2);
  CHECK(c[2].peer_versions == NodeVersions{k2, k1});
  c.cut(2, 1, true, false);
  c.links(1).activate(k2);
  c.links(1).send(MemberId{2}, FrameKind::kCp, "dropped");
  REQUIRE(c.until([&] { return c.links(2).counts().dropped_by_fault_in > 2; }));
  c.links(2).faults().heal();
  c.links(1).send(MemberId{2}, FrameKind::kCp, "new format");
  REQUIRE(c.until([&] { return !c[2].frames.empty(); }));
  CHECK(c[2].peer_versions == NodeVersions{k2, k2});
  CHECK(c[2].story == "+1");
}

TEST_CASE("peer versions: an older peer gets no frame after an activation and is told why") {
  using enum ClusterVersion;
  auto c = with_versions(k2, k1);
  c.links(1).activate(k2);
  c.links(1).send(MemberId{2}, FrameKind::kCp, "new format");
  REQUIRE(c.until([&] { return !c[2].mismatches.empty(); }));
  CHECK(c[2].mismatches[0].contains("n1 uses cluster version 2, but n2 supports up to 1"));
  CHECK(c[2].frames.empty());
  CHECK_FALSE(c.connected(1, 2));
}

TEST_CASE("peer clocks: both ends measure in the handshake, and the error covers the delay") {
  auto c = with_versions(ClusterVersion::k2, ClusterVersion::k2);
  CHECK_FALSE(c[1].clock_offsets.empty());
  CHECK_FALSE(c[2].clock_offsets.empty());
  REQUIRE(c.until([&] { return c[1].clock_offsets.size() > 2 && c[2].clock_offsets.size() > 2; }));

  // The request left at monotonic time 100, which was wall time 5000.
  const Now answered{.monotonic = 400, .wall = 5300};
  CHECK(measured_clock_offset(5000, 100, answered)->offset == -150);
  CHECK(measured_clock_offset(5300, 100, answered)->offset == 150);
  CHECK(measured_clock_offset(9150, 100, answered)->offset == 4000);
  CHECK(measured_clock_offset(9150, 100, answered)->error == 150);
  CHECK_FALSE(measured_clock_offset(0, 100, answered));
  CHECK_FALSE(measured_clock_offset(INT64_MAX, 100, answered));
  CHECK_FALSE(measured_clock_offset(5000, 401, answered));
}

}  // namespace
}  // namespace capstan::net
