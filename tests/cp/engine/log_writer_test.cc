#include "cp/engine/log_writer.h"

#include <doctest/doctest.h>

#include "tests/cp/engine/rig.h"

namespace capstan::cp {
namespace {

TEST_CASE_FIXTURE(test::FollowerRig, "log writer: promises and checkpoints wait for the WAL") {
  raft.step(test::k2, test::append(2, {}, {2}, 1));
  Ready ready = raft.take_ready();
  log.write(ready);
  ctx.applied = {{2}, {1}};
  log.request_checkpoint();
  CHECK(take<AppendReply>().empty());
  CHECK(!log.is_checkpoint_ready());
  CHECK(log.apply_limit() == Index{0});
  disk.work();
  CHECK(take<AppendReply>().size() == 1);
  REQUIRE(log.is_checkpoint_ready());
  log.checkpoint([] {});
  CHECK(log.is_dirty());
  disk.work();
  CHECK(!log.is_dirty());
}

}  // namespace
}  // namespace capstan::cp
