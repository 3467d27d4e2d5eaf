#include "cp/engine/watch_service.h"

#include <doctest/doctest.h>

#include <string>

#include "tests/cp/engine/rig.h"

namespace capstan::cp {
namespace {

TEST_CASE_FIXTURE(test::FollowerRig,
                  "watch service: enabling authentication ends anonymous watches") {
  AccessControl access(ctx);
  WatchService service(ctx, access);
  const auto stream = service.open({.ready = [] {}});
  WatchRequest watch;
  watch.range = {"k", ""};
  stream->create(watch);
  CHECK(!stream->next().value().canceled);
  using enum AuthRequest::Action;
  apply(AuthRequest{.action = kAddUser, .user = "root", .secret = "hash"});
  apply(AuthRequest{.action = kGrantRole, .user = "root", .role = "root"});
  apply(AuthRequest{.action = kEnable, .secret = std::string(kAuthKeyBytes, 'k')});
  CHECK(access.denied(Caller{}, RangeRequest{{"k", ""}}));
  service.publish();
  CHECK(stream->next().value().canceled);
}

}  // namespace
}  // namespace capstan::cp
