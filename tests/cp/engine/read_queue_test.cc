#include "cp/engine/read_queue.h"

#include <doctest/doctest.h>

#include <cstdint>
#include <utility>
#include <vector>

#include "tests/cp/engine/rig.h"

namespace capstan::cp {
namespace {

TEST_CASE_FIXTURE(test::FollowerRig,
                  "read queue: a read needs the current leader's index, applied") {
  ReadQueue reads(ctx, quorum);
  reads.add(test::request_of(RangeRequest{}), std::move(client()), false);
  for (const std::uint64_t term : {2U, 3U}) {
    follow(term);
    reads.on_leader_changed();
    reads.request_index();
  }
  const std::vector<ReadRequest> requests = take<ReadRequest>();
  reads.on_reply({ctx.actor, requests.at(0).number, false, {0}});
  reads.on_reply({ctx.actor, requests.at(1).number, false, {1}});
  CHECK(!reads.next_ready());
  apply(PutRequest{"k", "v"});
  CHECK(reads.next_ready() == Index{1});
}

TEST_CASE_FIXTURE(test::Elected,
                  "read queue: a timeout before the quorum is lost names the leader") {
  const int follower = leader % 3 + 1;
  cluster.cut({follower});
  const Reply reply = cluster.wait(cluster.submit(follower, RangeRequest{{"k", ""}}, {}, kTick));
  CHECK(reply.reason == Reason::kTimeout);
  CHECK(reply.lacks_leader);
}

}  // namespace
}  // namespace capstan::cp
