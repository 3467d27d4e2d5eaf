#include "tests/sim/startup_scenarios.h"

#include <doctest/doctest.h>

namespace capstan::sim {

TEST_CASE("start-up: empty nodes found no cluster beside a listed member with data") {
  for (const bool both : {false, true}) {
    for (const bool restarts : {false, true}) {
      CHECK(empty_pair_meets_lone_member(both, restarts) == "");
    }
  }
}

TEST_CASE("start-up: a member of a restored cluster stops if it has founded alone") {
  for (const Mode mode : {Mode::kCp, Mode::kAp}) {
    CHECK(lone_founder_meets_restored_cluster(mode) == "");
  }
}

TEST_CASE("start-up: a restored cluster stays whole when lifecycle records are corrupted") {
  for (const Mode mode : {Mode::kCp, Mode::kAp}) {
    for (const int damaged : {1, 2, 3}) CHECK(restored_members_lose_records(mode, damaged) == "");
  }
}

}  // namespace capstan::sim
