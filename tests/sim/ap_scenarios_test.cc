#include "tests/sim/ap_scenarios.h"

#include <doctest/doctest.h>

#include "tests/sim/empty_node_scenarios.h"

namespace capstan::sim {
namespace {

TEST_CASE("ap: a stopping member hands over its writes after a short outage") {
  CHECK(links_stall_during_stop() == "");
}

TEST_CASE("ap: a stopping member waits for a long sync") { CHECK(long_sync_during_stop() == ""); }

TEST_CASE("ap: the loss of the only copy raises the alarm") { CHECK(only_copy_is_lost() == ""); }

TEST_CASE("ap: a SCAN page waits only for its own keys") { CHECK(scan_page_during_merge() == ""); }

TEST_CASE("ap: a command runs once, and its steps keep their dots") {
  CHECK(stored_result_reads_once() == "");
  CHECK(range_in_transaction_reads_once() == "");
  CHECK(script_keeps_its_dots() == "");
  CHECK(trial_reports_revisions() == "");
}

TEST_CASE("ap: no request waits for a merge that the disk has stopped") {
  CHECK(disk_stops_merge(Volume::Fill::kCheckpointsWait) == "");
  CHECK(disk_stops_merge(Volume::Fill::kWalWaits) == "");
  CHECK(disk_stops_merge(Volume::Fill::kNone) == "");
}

TEST_CASE("ap: a merge serves every read while checkpoints fit on a nearly full disk") {
  LargeMerge world;
  world.volume().fill = Volume::Fill::kBelowReserve;
  CHECK(world.count_keys(QuietCluster::kPatience).value().outcome == Outcome::kOk);
}

TEST_CASE("ap: a backup outlasts a long merge") { CHECK(backup_during_merge() == ""); }

TEST_CASE("ap: a member replicates again after its peers have heard another disk") {
  CHECK(other_disk_is_heard() == "");
}

TEST_CASE("ap: an interrupted sync does not restore deleted keys") {
  CHECK(staged_keys_were_deleted() == "");
}

TEST_CASE("ap: keys that arrive expired in a long sync stay expired") {
  CHECK(expired_keys_arrive_in_sync() == "");
  CHECK(last_peer_leaves_during_merge() == "");
}

}  // namespace
}  // namespace capstan::sim
