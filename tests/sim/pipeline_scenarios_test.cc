#include "tests/sim/pipeline_scenarios.h"

namespace capstan::sim {

TEST_CASE("pipeline: CP reads and writes keep their order through faults of the leader") {
  using enum PipelineFault;
  for (const PipelineFault fault :
       {kNone, kLeaderCrashes, kLeaderIsIsolated, kDiskStalls, kForwardsAreLost}) {
    for (std::uint64_t seed = 1; seed <= 5; ++seed) {
      INFO("fault ", static_cast<int>(fault), ", seed ", seed);
      CHECK(pipelines_keep_their_order(fault, seed) == "");
      CHECK(pipelines_keep_their_order(fault, seed, with_write_batches()) == "");
    }
  }
}

TEST_CASE("pipeline: a read waits for an earlier write that must be sent again") {
  CHECK(pipelined_write_is_lost() == "");
}

TEST_CASE("pipeline: a read between failed writes needs a quorum") {
  CHECK(pipelined_read_is_isolated() == "");
}

TEST_CASE("pipeline: a TTL in a batch counts from the current time") {
  for (const bool at_leader : {true, false}) CHECK(batch_sets_first_ttl(at_leader) == "");
}

TEST_CASE("pipeline: each write of a batch has an outcome of its own") {
  CHECK(batch_has_unknown_outcome() == "");
}

}  // namespace capstan::sim
