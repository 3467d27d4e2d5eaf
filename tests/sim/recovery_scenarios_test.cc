#include "tests/sim/recovery_scenarios.h"

#include <doctest/doctest.h>

namespace capstan::sim {
namespace {

TEST_CASE("recovery: a rebuild restores a register that its origin has lost") {
  CHECK(peer_loses_replacing_write() == "");
}

TEST_CASE("recovery: the corruption of every backend raises the alarm") {
  CHECK(all_backends_are_corrupted() == "");
}

TEST_CASE("recovery: a salvage omits the writes that have moved to a keyspace") {
  for (const Mode mode : {Mode::kCp, Mode::kAp}) {
    for (const std::string outer : {"", "outer/"}) {
      CAPTURE(mode);
      CAPTURE(outer);
      CHECK(moved_rows_are_salvaged({mode, outer}) == "");
      CHECK(moved_rows_are_salvaged({mode, outer, 50 * kMillisecond}) == "");
      CHECK(moved_rows_are_salvaged({mode, outer, 0, 8 * kSecond}) == "");
      for (const int follower : {1, 2}) {
        CHECK(moved_rows_are_salvaged({mode, outer, 0, 8 * kSecond, follower}) == "");
      }
    }
  }
}

TEST_CASE("recovery: a leader that is rebuilding its replica lifts the fence of a switch") {
  for (const std::string store : {"", "outer/"}) {
    for (const std::string& prefix : {store, store + "inner/"}) {
      CAPTURE(prefix);
      CHECK(fence_meets_rebuilding_leader(store, prefix) == "");
    }
  }
}

TEST_CASE("recovery: a leaving member outside the Raft group finishes its salvage") {
  for (unsigned version = 1; version <= number_of(ClusterVersion::kNewest); ++version) {
    CAPTURE(version);
    CHECK(leaving_member_salvages(static_cast<ClusterVersion>(version)) == "");
  }
}

TEST_CASE("recovery: a node stores the cluster version when its disk has room again") {
  CHECK(cluster_version_is_stored_late() == "");
}

TEST_CASE("recovery: the lifecycle record is saved soon after the disk has recovered") {
  CHECK(rebuild_is_recorded_after_sync_errors() == "");
}

TEST_CASE("recovery: a late message of a lost disk leaves its successor a voter") {
  CHECK(hello_of_lost_disk_is_late() == "");
}

TEST_CASE("recovery: users and roles are saved in spite of one I/O error") {
  CHECK(users_are_saved_after_sync_error() == "");
  CHECK(unsaved_users_are_fetched_again(Mode::kCp) == "");
  CHECK(unsaved_users_are_fetched_again(Mode::kAp) == "");
}

}  // namespace
}  // namespace capstan::sim
