#include "tests/sim/membership_scenarios.h"

#include <doctest/doctest.h>

namespace capstan::sim {
namespace {

TEST_CASE("membership: founders that have lost their data merge with an added member") {
  for (const int founders : {1, 2, 3}) {
    for (const auto loss : {GrownCluster::Loss::kEmptyDisks, GrownCluster::Loss::kOldCopies}) {
      CAPTURE(founders);
      CAPTURE(loss);
      CHECK(founders_forget_member(founders, loss) == "");
      CHECK(unrelated_delete_precedes_merge(founders, loss) == "");
      CHECK(founders_collect_without_member(founders, loss, true) == "");
      CHECK(founders_collect_without_member(founders, loss, false) == "");
    }
  }
}

TEST_CASE("membership: an unreachable member stays until Raft has committed its removal") {
  CHECK(removal_precedes_commit(true) == "");
  CHECK(removal_precedes_commit(false) == "");
}

TEST_CASE("membership: a crash during the bootstrap does not cost a founder its vote") {
  CHECK(founder_first_hears_joiner() == "");
}

TEST_CASE("membership: a stopping member hands its writes to a full member") {
  CHECK(member_stops_beside_joiner() == "");
}

TEST_CASE("membership: a stopping member releases no leaving one") {
  CHECK(member_leaves_beside_stopping_one() == "");
}

TEST_CASE("membership: every Raft member enters the member list") {
  CHECK(only_raft_knows_member() == "");
}

TEST_CASE("membership: a node cannot add itself through a joining member") {
  CHECK(unadded_node_meets_joiner() == "");
}

TEST_CASE("membership: corrupted members can remove a lost member by force") {
  CHECK(corrupted_members_lose_peer() == "");
}

}  // namespace
}  // namespace capstan::sim
