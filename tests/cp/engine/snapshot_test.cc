#include "cp/engine/snapshot.h"

#include <doctest/doctest.h>

#include <vector>

#include "tests/cp/engine/rig.h"

namespace capstan::cp {
namespace {

TEST_CASE_FIXTURE(test::LeaderRig,
                  "snapshot: a lost chunk is resent, and a repeat is staged once") {
  log.request_checkpoint();
  log.checkpoint([] {});
  disk.work();
  SnapshotSender sender(ctx, members, log.past(), retention);
  sender.request(test::k2);
  for (int i = 0; i < 2; ++i, pass(kResendAfter)) sender.advance();
  const std::vector<SnapshotChunk> chunks = take<SnapshotChunk>();
  REQUIRE(chunks.size() == 2);

  test::FollowerRig peer;
  peer.follow(2);
  SnapshotReceiver receiver(peer.ctx, peer.log);
  int staged = 0;
  for (const SnapshotChunk& chunk : chunks) {
    receiver.on_chunk(test::k2, {2}, chunk, [&] { ++staged; });
  }
  CHECK(!receiver.is_ready_to_install());
  peer.disk.work();
  CHECK(staged == 1);
  CHECK(receiver.is_ready_to_install());
}

}  // namespace
}  // namespace capstan::cp
