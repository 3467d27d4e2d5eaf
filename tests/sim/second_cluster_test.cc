#include <doctest/doctest.h>

#include "tests/sim/second_cluster_scenarios.h"

namespace capstan::sim {

TEST_CASE("second cluster: one shared address mixes nothing and stops no member") {
  using enum SecondCluster::Mistake;
  for (const Mode mode : {Mode::kCp, Mode::kAp}) {
    for (const auto mistake : {kCopiedAddress, kFoundedAtAddress, kMovedToAddress}) {
      for (const bool restored : {false, true}) {
        for (const auto real : {RealMember::kRuns, RealMember::kIsStopped, RealMember::kRestarts}) {
          INFO(to_text(mode), " ", int(mistake), " ", restored, " ", int(real));
          CHECK(clusters_share_address(mode, mistake, restored, real) == "");
        }
      }
    }
  }
}

TEST_CASE("second cluster: other ways to an address mix nothing") {
  CHECK(incomplete_cluster_moves_in() == "");
  CHECK(strangers_surround_member() == "");
  CHECK(earlier_cluster_returns() == "");
  for (const Mode mode : {Mode::kCp, Mode::kAp}) CHECK(former_address_is_reused(mode) == "");
}

TEST_CASE("second cluster: moved and rebuilt members are no strangers") {
  CHECK(restored_majority_grows() == "");
  for (const Mode mode : {Mode::kCp, Mode::kAp}) {
    CHECK(first_list_outlives_its_disks(mode) == "");
    CHECK(restored_members_move(mode) == "");
  }
}

}  // namespace capstan::sim
