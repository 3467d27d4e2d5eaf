#include "tests/sim/keyspace_scenarios.h"

#include <doctest/doctest.h>

#include "tests/sim/empty_node_scenarios.h"

namespace capstan::sim {
namespace {

TEST_CASE("keyspaces: the leader can be removed at any step of a switch") {
  for (const Mode mode : {Mode::kCp, Mode::kAp}) {
    for (const Mode part_mode : {Mode::kCp, Mode::kAp}) {
      for (const Micros delay : {0, 10, 40}) {
        INFO(to_text(mode), " ", to_text(part_mode), " ", delay);
        CHECK(leader_leaves_during_switch(mode, part_mode, delay * kMillisecond) == "");
      }
    }
  }
}

TEST_CASE("keyspaces: readiness paces disk replacement while the Raft group is created") {
  CHECK(voters_are_replaced_during_log_creation() == "");
}

TEST_CASE("keyspaces: the Raft group survives a lost disk at any step of its creation") {
  for (int victim = 0; victim < 3; ++victim) {
    CAPTURE(victim);
    CHECK(disk_is_lost_during_log_creation(victim, 0, false) == "");
    for (const Micros delay : {0, 2, 20, 60, 110, 150, 250, 1000}) {
      CAPTURE(delay);
      CHECK(disk_is_lost_during_log_creation(victim, delay * kMillisecond, true) == "");
    }
  }
}

TEST_CASE("keyspaces: a Raft group that was in use is never bootstrapped again") {
  CHECK(first_voters_lose_log() == "");
  CHECK(sole_log_founder_is_rolled_back() == "");
}

TEST_CASE("keyspaces: the only voter of a new Raft group cannot be removed") {
  CHECK(sole_log_voter_is_removed() == "");
}

TEST_CASE("keyspaces: an empty node waits for the keyspace list") {
  CHECK(empty_node_restarts(false) == "");
  CHECK(empty_node_restarts(true) == "");
  CHECK(empty_node_proposes_log(false) == "");
  CHECK(empty_node_proposes_log(true) == "");
  CHECK(empty_node_finds_cluster() == "");
  CHECK(empty_node_applies_log_slowly() == "");
}

TEST_CASE("keyspaces: an empty node keeps the CP part of a session token") {
  CHECK(session_read_precedes_log() == "");
}

TEST_CASE("keyspaces: a node without the keyspace list honours timeouts and staleness bounds") {
  CHECK(wait_meets_timeout() == "");
  CHECK(bounded_read_precedes_recovery(false) == "");
  CHECK(bounded_read_precedes_recovery(true) == "");
}

TEST_CASE("keyspaces: an empty node does not count towards the quorum for a removal") {
  CHECK(removal_meets_empty_voter(false) == "");
  CHECK(removal_meets_empty_voter(true) == "");
}

TEST_CASE("keyspaces: a salvaged key moves into a new CP keyspace") {
  CHECK(keys_leave_during_salvage() == "");
}

TEST_CASE("keyspaces: a timestamp correction during a move is no misrouted write") {
  CHECK(keys_leave_before_correction() == "");
}

TEST_CASE("keyspaces: a member that stops during a switch without it loses no write") {
  CHECK(excluded_member_stops(false) == "");
  CHECK(excluded_member_stops(true) == "");
  CHECK(excluded_member_stops(false, kSecond) == "");
}

TEST_CASE("keyspaces: a change to another member's orphan is reported") {
  CHECK(excluded_member_changes_orphan(false) == "");
  CHECK(excluded_member_changes_orphan(true) == "");
}

TEST_CASE("keyspaces: a removal wins over a concurrent addition across a switch") {
  CHECK(removals_cross_switch(false) == "");
  CHECK(removals_cross_switch(true) == "");
}

TEST_CASE("keyspaces: every member logs the additions that lose during a switch") {
  CHECK(additions_lose_during_switch("") == "");
  CHECK(additions_lose_during_switch("k/") == "");
}

TEST_CASE("keyspaces: an excluded member reports a delete that every replica has received") {
  CHECK(excluded_delete_is_replicated(Mode::kCp, true) == "");
  CHECK(excluded_delete_is_replicated(Mode::kAp, true) == "");
  CHECK(excluded_delete_is_replicated(Mode::kAp, false) == "");
}

TEST_CASE("keyspaces: a formerly excluded member releases a member that leaves") {
  CHECK(leaver_outlasts_exclusion() == "");
}

TEST_CASE("keyspaces: the TTL of a merged orphan is set only once") {
  CHECK(merged_orphan_is_persisted() == "");
}

TEST_CASE("keyspaces: no read returns an orphan that expired before its merge") {
  CHECK(expired_orphan_is_merged(false) == "");
  CHECK(expired_orphan_is_merged(true) == "");
}

TEST_CASE("keyspaces: an excluded member reports the contents of a key that it has renewed") {
  CHECK(excluded_member_has_renewed_key() == "");
}

TEST_CASE("keyspaces: an orphaned TTL that cannot be merged stays listed") {
  CHECK(orphaned_persist_meets_inner_keyspace(false) == "");
  CHECK(orphaned_persist_meets_inner_keyspace(true) == "");
}

TEST_CASE("keyspaces: a merge of orphans deletes no key of an inner keyspace") {
  CHECK(excluded_member_has_evicted_rows(false) == "");
  CHECK(excluded_member_has_evicted_rows(true) == "");
}

TEST_CASE("keyspaces: a new CP keyspace can be watched before its old AP rows are evicted") {
  for (const Mode mode : {Mode::kCp, Mode::kAp}) {
    CHECK(new_cp_keyspace_is_watched(mode, false) == "");
    CHECK(new_cp_keyspace_is_watched(mode, true) == "");
  }
}

TEST_CASE("keyspaces: a merged orphan keeps its TTL through a concurrent switch to AP mode") {
  CHECK(orphan_is_merged_at_cutover() == "");
}

TEST_CASE("keyspaces: a request ID is known at every step of a switch") {
  CHECK(retries_cross_switch(Mode::kCp, "k/") == "");
  CHECK(retries_cross_switch(Mode::kCp, "k/part/") == "");
  CHECK(retries_cross_switch(Mode::kAp, "part/") == "");
  CHECK(retries_cross_switch(Mode::kAp, "") == "");
}

TEST_CASE("keyspaces: an old copy refuses AP writes as soon as it is detected") {
  CHECK(old_copy_is_detected() == "");
}

TEST_CASE("keyspaces: a switch corrects the late batch of an earlier leader") {
  CHECK(earlier_batch_commits_late() == "");
}

TEST_CASE("keyspaces: a fence is durable before the cutover, and stops reads") {
  CHECK(fence_is_not_stored() == "");
  CHECK(fenced_member_is_read() == "");
}

TEST_CASE("keyspaces: a backup waits for a cutover that has already cleared the AP store") {
  for (const std::string prefix : {"k/", ""}) {
    CAPTURE(prefix);
    CHECK(backup_misses_cutover(prefix, 4 * kSecond) == "");
    CHECK(backup_misses_cutover(prefix, 12 * kSecond).contains("has not seen the switch of"));
  }
}

}  // namespace
}  // namespace capstan::sim
