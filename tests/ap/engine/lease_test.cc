// etcd's leases on AP nodes (ap/engine/leases.h).
#include <doctest/doctest.h>

#include <string>
#include <vector>

#include "tests/ap/engine/engine_world.h"

namespace capstan::ap::test {
namespace {

std::int64_t grant(EngineWorld& world, std::size_t node, std::int64_t ttl, std::int64_t id = 0) {
  const Reply reply = world.get(node, LeaseGrantRequest{.ttl = ttl, .id = id});
  REQUIRE(reply.outcome != Outcome::kFailed);
  return std::get<LeaseGrantResult>(reply.body).id;
}
Reply put_under(EngineWorld& world, std::size_t node, std::int64_t lease, const std::string& key) {
  return world.get(node, PutRequest{.key = key, .value = "v", .lease = lease});
}
std::int64_t keep_alive(EngineWorld& world, std::size_t node, std::int64_t id) {
  return std::get<LeaseKeepAliveResult>(world.get(node, LeaseKeepAliveRequest{id}).body).ttl;
}
LeaseTimeToLiveResult left(EngineWorld& world, std::size_t node, std::int64_t id) {
  return std::get<LeaseTimeToLiveResult>(world.get(node, LeaseTimeToLiveRequest{id, true}).body);
}

}  // namespace

TEST_CASE("ap lease: keys end with the lease that nobody renews, and leave nothing") {
  EngineWorld world(3);
  const std::int64_t id = grant(world, 0, 3);
  CHECK(id > 0);
  put_under(world, 0, id, "a");
  put_under(world, 0, id, "b");
  put_under(world, 0, id, "stays");
  world.run(10);
  world.put(1, "stays", "w");
  CHECK(left(world, 1, id).granted_ttl == 3);
  CHECK(left(world, 1, id).keys == std::vector<std::string>{"a", "b"});
  for (int second = 0; second < 6; ++second) {
    world.run(kSecondTicks);
    CHECK(keep_alive(world, 2, id) == 3);
  }
  CHECK(world.read(0, "a") == "v");
  world.run(3 * kSecondTicks + 10);
  for (std::size_t node = 0; node < 3; ++node) {
    CHECK(!world.read(node, "a"));
    CHECK(world.read(node, "stays") == "w");
    CHECK(left(world, node, id).ttl == -1);
    CHECK(keep_alive(world, node, id) == 0);
  }
  world.run(2 * kSecondTicks);
  for (std::size_t node = 0; node < 3; ++node) {
    CHECK(!world.engine(node).expires());
    CHECK(world.status(node).keys == 1);
  }
}

TEST_CASE("ap lease: kept alive on one side of a cut, it lives on everywhere") {
  EngineWorld world(3);
  const std::int64_t id = grant(world, 0, 2);
  put_under(world, 0, id, "k");
  world.run(10);
  world.cut({{0}, {1, 2}});
  for (int second = 0; second < 5; ++second) {
    world.run(kSecondTicks);
    CHECK(keep_alive(world, 1, id) == 2);
  }
  CHECK(!world.read(0, "k"));
  world.heal();
  CHECK(world.run_until_equal(kSecondTicks) >= 0);
  CHECK(world.read(0, "k") == "v");
  CHECK(left(world, 0, id).keys == std::vector<std::string>{"k"});
}

TEST_CASE("ap lease: revoked, its keys are gone; one that is not there is refused") {
  EngineWorld world(2);
  const std::int64_t id = grant(world, 0, 60, 77);
  CHECK(id == 77);
  CHECK(world.get(0, LeaseGrantRequest{.ttl = 60, .id = 77}).reason == Reason::kLeaseExists);
  put_under(world, 0, id, "k");
  world.run(10);
  CHECK(std::get<LeasesResult>(world.get(1, LeasesRequest{}).body).ids ==
        std::vector<std::int64_t>{77});
  CHECK(world.get(1, LeaseRevokeRequest{77}).outcome == Outcome::kOk);
  CHECK(!world.read(1, "k"));
  CHECK(world.get(1, LeaseRevokeRequest{77}).reason == Reason::kLeaseNotFound);
  CHECK(put_under(world, 1, 77, "k").reason == Reason::kLeaseNotFound);
  world.run(10);
  CHECK(!world.read(0, "k"));
}

}  // namespace capstan::ap::test
