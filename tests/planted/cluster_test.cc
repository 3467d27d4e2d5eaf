// Each directed scenario holds with its rule, and fails without it.
#include <doctest/doctest.h>

#include <functional>
#include <string>

#include "ap/engine/mutants.h"
#include "ap/key/mutants.h"
#include "ap/wire/mutants.h"
#include "core/util/mutants.h"
#include "cp/raft/mutants.h"
#include "datatypes/mutants.h"
#include "node/lifecycle/mutants.h"
#include "node/machine/mutants.h"
#include "tests/core/storage/wal_scenarios.h"
#include "tests/sim/ap_scenarios.h"
#include "tests/sim/cache_scenarios.h"
#include "tests/sim/cold_row_scenarios.h"
#include "tests/sim/conflict_scenarios.h"
#include "tests/sim/empty_node_scenarios.h"
#include "tests/sim/keyspace_scenarios.h"
#include "tests/sim/level_scenarios.h"
#include "tests/sim/membership_scenarios.h"
#include "tests/sim/pipeline_scenarios.h"
#include "tests/sim/readiness_scenarios.h"
#include "tests/sim/recovery_scenarios.h"
#include "tests/sim/redelivery_scenarios.h"
#include "tests/sim/second_cluster_scenarios.h"
#include "tests/sim/startup_scenarios.h"

namespace capstan::sim {
namespace {

void check_scenario_catches(bool& mutant, const std::function<std::string()>& scenario,
                            int line = __builtin_LINE()) {
  CAPTURE(line);
  CHECK(scenario() == "");
  mutant = true;
  CHECK(scenario() != "");
  mutant = false;
}

void check_scenario_catches(cp::Mutant mutant, const std::function<std::string()>& scenario) {
  CAPTURE(static_cast<int>(mutant));
  CHECK(scenario() == "");
  cp::Mutants::set(static_cast<int>(mutant));
  CHECK(scenario() != "");
  cp::Mutants::set(0);
}

TEST_CASE("cluster mutants: a name and an address prove no membership") {
  namespace rule = node::mutants;
  const auto shares_address = [](Mode mode, SecondCluster::Mistake mistake, bool restored) {
    return [=] { return clusters_share_address(mode, mistake, restored, RealMember::kIsStopped); };
  };
  for (const Mode mode : {Mode::kCp, Mode::kAp}) {
    check_scenario_catches(rule::foreign_list_admitted,
                           shares_address(mode, SecondCluster::Mistake::kFoundedAtAddress, false));
    check_scenario_catches(rule::restored_founding_trusted,
                           shares_address(mode, SecondCluster::Mistake::kCopiedAddress, true));
    for (bool* mutant : {&rule::any_address_admitted, &rule::former_address_listed}) {
      check_scenario_catches(*mutant, [=] { return former_address_is_reused(mode); });
    }
    check_scenario_catches(rule::former_address_forgotten,
                           [=] { return first_list_outlives_its_disks(mode); });
    check_scenario_catches(rule::known_disk_ignored, [=] { return restored_members_move(mode); });
  }
  check_scenario_catches(rule::foreign_data_admitted, incomplete_cluster_moves_in);
  check_scenario_catches(rule::stranger_refusal_counts, strangers_surround_member);
  check_scenario_catches(rule::restored_list_ignored, restored_majority_grows);
  check_scenario_catches(rule::whole_cluster_merges, earlier_cluster_returns);
}

TEST_CASE("cluster mutants: local conditions, quotas and eviction") {
  const capstan::test::KeyLayout keys;
  const auto in = [](Mode mode, std::string (*scenario)(Mode)) {
    return [=] { return scenario(mode); };
  };
  check_scenario_catches(key_mutants::conditions_unreported, two_grants_are_reported);
  check_scenario_catches(key_mutants::collected_key_unwatched, watch_sees_a_collected_key);
  check_scenario_catches(ap::mutants::watch_misses_expiry, watch_sees_an_unwritten_expiry);
  check_scenario_catches(ap::mutants::full_replica_grows,
                         in(Mode::kAp, full_keyspace_runs_what_adds_nothing));
  check_scenario_catches(cp::Mutant::kFullStoreGrows,
                         in(Mode::kCp, full_keyspace_runs_what_adds_nothing));
  check_scenario_catches(cp::Mutant::kUsageCountedTwice, size_counts_each_write_once);
  for (const Mode mode : {Mode::kCp, Mode::kAp}) {
    CAPTURE(to_text(mode));
    check_scenario_catches(node::mutants::accesses_not_shared,
                           in(mode, keys_that_another_node_reads_stay));
  }
  check_scenario_catches(node::mutants::inner_keyspace_evicted, inner_keyspace_keeps_its_keys);
  check_scenario_catches(node::mutants::writes_outrun_eviction, burst_waits_for_eviction);
}

TEST_CASE("cluster mutants: recovery syncs the WAL before it records a gap") {
  check_scenario_catches(capstan::mutants::gap_follows_unsynced, [] {
    return test::recovered_records_are_durable({.loses_backend = true});
  });
}

TEST_CASE("cluster mutants: a batch of CP reads needs a read round") {
  check_scenario_catches(node::mutants::batch_read_unconfirmed, []() -> std::string {
    QuietCluster world(Mode::kCp);
    REQUIRE(world.insist(1, redis_command({"sadd", "k", "old"})));
    world.set_links(1, &Network::block);
    REQUIRE(world.insist(0, redis_command({"sadd", "k", "new"})));
    const auto reply = world.cluster.ask(1, redis_command({"smembers", "k"}), 10 * kSecond);
    return reply && reply->outcome == Outcome::kFailed ? "" : "an isolated member answers";
  });
}

TEST_CASE("cluster mutants: a leaving leader gives up its office") {
  check_scenario_catches(node::mutants::leaving_leader_stays, [] {
    return leader_leaves_during_switch(Mode::kCp, Mode::kAp, 10 * kMillisecond);
  });
}

TEST_CASE("cluster mutants: the conflict log outlives its store") {
  for (bool* mutant :
       {&ap::mutants::conflicts_not_copied, &ap::mutants::copied_conflicts_unlogged}) {
    check_scenario_catches(*mutant, [] { return conflicts_outlive_disks(Mode::kCp); });
  }
  check_scenario_catches(ap::mutants::conflicts_left_behind,
                         [] { return conflicts_outlive_removal(Mode::kCp); });
  check_scenario_catches(node::mutants::conflicts_not_archived,
                         [] { return conflicts_outlive_switch(Mode::kCp, kSecond); });
  check_scenario_catches(node::mutants::late_writes_unlisted,
                         [] { return old_copy_lists_late_writes(Mode::kCp); });
  check_scenario_catches(node::mutants::backup_omits_conflicts,
                         [] { return backup_has_conflicts(Mode::kCp); });
}

TEST_CASE("cluster mutants: a switch compares its rows after all earlier batches") {
  check_scenario_catches(node::mutants::carry_before_claim, earlier_batch_commits_late);
}

TEST_CASE("cluster mutants: a fence is durable before the cutover, and stops reads") {
  check_scenario_catches(cp::Mutant::kFenceForgotten, fence_is_not_stored);
  check_scenario_catches(cp::Mutant::kReadBehindFence, fenced_member_is_read);
}

TEST_CASE("cluster mutants: a backup has the keys of a keyspace that is being created") {
  check_scenario_catches(node::mutants::backup_ignores_fence,
                         [] { return backup_misses_cutover("k/", 4 * kSecond); });
}

TEST_CASE("cluster mutants: a recovery keeps its writes, or reports their loss") {
  check_scenario_catches(ap::mutants::peer_register_dropped, peer_loses_replacing_write);
  check_scenario_catches(node::mutants::corruption_loss_unnoticed, all_backends_are_corrupted);
  check_scenario_catches(node::mutants::version_store_not_retried, cluster_version_is_stored_late);
}

TEST_CASE("cluster mutants: a new disk waits for its vote in a new Raft group") {
  check_scenario_catches(node::mutants::new_log_not_awaited,
                         voters_are_replaced_during_log_creation);
}

TEST_CASE("cluster mutants: an AP cluster bootstraps exactly one Raft group") {
  check_scenario_catches(ap::mutants::log_founded_alone,
                         [] { return disk_is_lost_during_log_creation(0, 0, true); });
  check_scenario_catches(node::mutants::removed_voter_awaited,
                         [] { return disk_is_lost_during_log_creation(0, 0, false); });
  check_scenario_catches(node::mutants::first_voters_unlogged,
                         [] { return disk_is_lost_during_log_creation(0, kSecond, true); });
  check_scenario_catches(node::mutants::log_bootstrapped_twice, first_voters_lose_log);
  check_scenario_catches(node::mutants::sealed_log_trusted, sole_log_founder_is_rolled_back);
  check_scenario_catches(node::mutants::log_founder_removed, sole_log_voter_is_removed);
}

TEST_CASE("cluster mutants: an empty node waits for the keyspace list") {
  check_scenario_catches(node::mutants::own_member_list_trusted,
                         [] { return empty_node_restarts(false); });
  check_scenario_catches(node::mutants::log_proposal_trusted,
                         [] { return empty_node_proposes_log(true); });
  check_scenario_catches(node::mutants::routed_before_fill, empty_node_finds_cluster);
  check_scenario_catches(node::mutants::replayed_rules_trusted, empty_node_applies_log_slowly);
  check_scenario_catches(node::mutants::token_cut_without_log, session_read_precedes_log);
}

TEST_CASE("cluster mutants: a removal needs a quorum of intact voters") {
  check_scenario_catches(node::mutants::empty_voter_counted,
                         [] { return removal_meets_empty_voter(false); });
  check_scenario_catches(node::mutants::removal_checked_once,
                         [] { return removal_meets_empty_voter(true); });
}

TEST_CASE("cluster mutants: Raft commits a removal first") {
  for (const bool has_keyspace : {false, true}) {
    check_scenario_catches(ap::mutants::eviction_skips_log,
                           [has_keyspace] { return removal_precedes_commit(has_keyspace); });
  }
}

TEST_CASE("cluster mutants: joining and corrupted members change the membership correctly") {
  check_scenario_catches(node::mutants::raft_member_unlisted, only_raft_knows_member);
  check_scenario_catches(ap::mutants::stop_trusts_joiner, member_stops_beside_joiner);
  check_scenario_catches(ap::mutants::stopping_member_releases, member_leaves_beside_stopping_one);
  check_scenario_catches(ap::mutants::joiner_admits_anyone, unadded_node_meets_joiner);
  check_scenario_catches(ap::mutants::rebuild_blocks_removal, corrupted_members_lose_peer);
}

TEST_CASE("cluster mutants: a founder waits for a member that knows its disk") {
  cp::Mutants::set(static_cast<int>(cp::Mutant::kJoinerImpairsFounder));
  CHECK(founder_first_hears_joiner() != "");
  cp::Mutants::set(0);
}

TEST_CASE("cluster mutants: founders take the data of a member that they have forgotten") {
  for (const auto loss : {GrownCluster::Loss::kEmptyDisks, GrownCluster::Loss::kOldCopies}) {
    check_scenario_catches(ap::mutants::forgotten_member_ignored,
                           [loss] { return founders_forget_member(2, loss); });
    check_scenario_catches(ap::mutants::deleted_keys_unsent,
                           [loss] { return unrelated_delete_precedes_merge(2, loss); });
    check_scenario_catches(ap::mutants::stable_write_discarded,
                           [loss] { return founders_collect_without_member(2, loss); });
  }
}

TEST_CASE("cluster mutants: a wait ends with the timeout of its request") {
  check_scenario_catches(node::mutants::wait_ignores_timeout, wait_meets_timeout);
}

TEST_CASE("cluster mutants: a removed member founds no replica group") {
  check_scenario_catches(node::mutants::removed_member_founds,
                         [] { return removed_member_opens_keyspace(Mode::kCp); });
}

TEST_CASE("cluster mutants: a CP keyspace is not watched in its former AP group") {
  check_scenario_catches(node::mutants::old_group_watched,
                         [] { return new_cp_keyspace_is_watched(Mode::kAp, false); });
}

TEST_CASE("cluster mutants: a displaced actor takes a new incarnation") {
  check_scenario_catches(ap::mutants::displaced_actor_kept, other_disk_is_heard);
}

TEST_CASE("cluster mutants: a replica with salvaged writes confirms no fence") {
  check_scenario_catches(node::mutants::unfilled_part_reported, keys_leave_during_salvage);
  check_scenario_catches(node::mutants::provisional_part_reported, keys_leave_before_correction);
}

TEST_CASE("cluster mutants: a stopping member follows a switch that excludes it") {
  check_scenario_catches(node::mutants::stop_before_handover,
                         [] { return excluded_member_stops(false); });
  check_scenario_catches(node::mutants::stop_during_switch,
                         [] { return excluded_member_stops(true); });
}

TEST_CASE("cluster mutants: a stopping member reports its orphans") {
  check_scenario_catches(node::mutants::stop_keeps_orphans,
                         [] { return excluded_member_stops(false, kSecond); });
}

TEST_CASE("cluster mutants: a stopping member waits through a short outage") {
  check_scenario_catches(ap::mutants::stop_after_short_outage, links_stall_during_stop);
}

TEST_CASE("cluster mutants: a change to another member's orphan is reported") {
  check_scenario_catches(ap::mutants::orphan_delete_dropped,
                         [] { return excluded_member_changes_orphan(false); });
  check_scenario_catches(ap::mutants::orphan_persist_dropped,
                         [] { return excluded_member_changes_orphan(true); });
  check_scenario_catches(ap::mutants::orphan_renewal_dropped, excluded_member_has_renewed_key);
}

TEST_CASE("cluster mutants: a removal wins across a switch") {
  check_scenario_catches(ap::mutants::late_removal_ignored,
                         [] { return removals_cross_switch(false); });
  check_scenario_catches(node::mutants::orphan_beats_removal,
                         [] { return removals_cross_switch(true); });
}

TEST_CASE("cluster mutants: a switch logs the additions that lose") {
  check_scenario_catches(ap::mutants::marker_evicted_first,
                         [] { return additions_lose_during_switch(""); });
}

TEST_CASE("cluster mutants: the Raft log keeps a reported orphan") {
  cp::Mutants::set(static_cast<int>(cp::Mutant::kOrphansDropped));
  CHECK(excluded_member_stops(false, kSecond) != "");
  cp::Mutants::set(0);
}

TEST_CASE("cluster mutants: no read returns an expired orphan") {
  cp::Mutants::set(static_cast<int>(cp::Mutant::kExpiredOrphanRead));
  CHECK(expired_orphan_is_merged(false) != "");
  cp::Mutants::set(0);
  CHECK(expired_orphan_is_merged(false) == "");
}

TEST_CASE("cluster mutants: a member votes only after the check for a rollback") {
  cp::Mutants::set(static_cast<int>(cp::Mutant::kVoteBeforeHello));
  CHECK(old_copy_misses_hellos() != "");
  cp::Mutants::set(0);
  CHECK(old_copy_misses_hellos() == "");
}

TEST_CASE("cluster mutants: a detected rollback ends AP writes at once") {
  check_scenario_catches(node::mutants::rollback_noticed_late, old_copy_is_detected);
}

TEST_CASE("cluster mutants: a sync continues only while the server has its tombstones") {
  check_scenario_catches(ap::mutants::stage_outlives_tombstone, staged_keys_were_deleted);
}

TEST_CASE("cluster mutants: no request waits for a merge that the disk has stopped") {
  const auto scenario = [] { return disk_stops_merge(Volume::Fill::kCheckpointsWait); };
  check_scenario_catches(ap::mutants::stopped_merge_awaited, scenario);
  check_scenario_catches(ap::mutants::refused_write_merges, scenario);
}

TEST_CASE("cluster mutants: the steps of a trial keep their dots and revisions") {
  check_scenario_catches(ap::mutants::repeated_steps_join, script_keeps_its_dots);
  check_scenario_catches(key_mutants::trial_keeps_revisions, trial_reports_revisions);
}

TEST_CASE("cluster mutants: SCAN and backups wait for their part of a sync") {
  check_scenario_catches(ap::mutants::page_ends_early, scan_page_during_merge);
  check_scenario_catches(node::mutants::backup_ignores_merge, backup_during_merge);
}

TEST_CASE("cluster mutants: expiry waits until a sync is merged") {
  check_scenario_catches(ap::mutants::expiry_during_sync, last_peer_leaves_during_merge);
}

TEST_CASE("cluster mutants: a stopping member waits for a long sync") {
  check_scenario_catches(ap::mutants::stop_during_long_sync, long_sync_during_stop);
}

TEST_CASE("cluster mutants: a fenced founding group serves no reads") {
  check_scenario_catches(node::mutants::default_fence_ignored, fenced_founder_reads);
}

TEST_CASE("cluster mutants: a request waits for its cold rows, in order") {
  for (const Mode mode : {Mode::kCp, Mode::kAp}) {
    check_scenario_catches(node::mutants::cold_rows_not_awaited,
                           [mode] { return hot_read_passes_cold_reads(mode); });
    check_scenario_catches(node::mutants::cold_request_overtaken,
                           [mode] { return writes_keep_their_order(mode); });
  }
}

TEST_CASE("cluster mutants: a CP pipeline keeps its order") {
  check_scenario_catches(cp::Mutant::kReadPassesWrite, pipelined_write_is_lost);
  check_scenario_catches(cp::Mutant::kFailedBarrierConfirms, pipelined_read_is_isolated);
  check_scenario_catches(cp::Mutant::kWritePassesRead,
                         [] { return pipelines_keep_their_order(PipelineFault::kNone); });
  check_scenario_catches(cp::Mutant::kForwardOvertakes, [] {
    return pipelines_keep_their_order(PipelineFault::kForwardsAreLost);
  });
  check_scenario_catches(cp::Mutant::kWritePassesUndecided,
                         [] { return pipelines_keep_their_order(PipelineFault::kLeaderCrashes); });
}

TEST_CASE("cluster mutants: the writes of a batch keep their order, their time and their IDs") {
  check_scenario_catches(cp::Mutant::kBatchOvertakes, [] {
    return pipelines_keep_their_order(PipelineFault::kForwardsAreLost, 1, with_write_batches());
  });
  check_scenario_catches(cp::Mutant::kBatchWithoutTime, [] { return batch_sets_first_ttl(true); });
  check_scenario_catches(cp::Mutant::kBatchWithoutTime, [] { return batch_sets_first_ttl(false); });
  check_scenario_catches(cp::Mutant::kBatchSharesId, batch_has_unknown_outcome);
}

TEST_CASE("cluster mutants: a write waits for its decision") {
  cp::Mutants::set(static_cast<int>(cp::Mutant::kUndecidedTimesOut));
  CHECK(isolated_write_is_decided(true) != "");
  cp::Mutants::set(0);
}

TEST_CASE("cluster mutants: an unacknowledged pop returns to its list") {
  check_scenario_catches(data::mutants::pending_element_dropped, leader_crashes_during_deliveries);
  check_scenario_catches(data::mutants::pending_element_leaves_cp, delivery_begins_during_switch);
}

TEST_CASE("cluster mutants: a stream stays in CP mode") {
  cp::Mutants::set(static_cast<int>(cp::Mutant::kStreamLeavesCp));
  CHECK(stream_appears_during_switch() != "");
  cp::Mutants::set(0);
}

TEST_CASE("cluster mutants: an orphan is not also a misrouted write") {
  check_scenario_catches(node::mutants::orphan_also_misrouted, founding_store_has_orphan);
  check_scenario_catches(node::mutants::foreign_increment_reported,
                         orphans_meet_misrouted_increments);
}

TEST_CASE("cluster mutants: a switch preserves orphaned TTLs and request IDs") {
  check_scenario_catches(node::mutants::orphan_ttl_unlisted,
                         [] { return orphaned_persist_meets_inner_keyspace(false); });
  check_scenario_catches(node::mutants::cutover_before_orphan_ttl, orphan_is_merged_at_cutover);
  check_scenario_catches(node::mutants::request_ids_move_late,
                         [] { return retries_cross_switch(Mode::kCp, "k/"); });
}

TEST_CASE("cluster mutants: garbage collection loses no orphaned delete and no PERSIST") {
  for (const Mode mode : {Mode::kCp, Mode::kAp}) {
    check_scenario_catches(ap::mutants::excluded_member_collects,
                           [=] { return excluded_delete_is_replicated(mode, mode == Mode::kCp); });
  }
  check_scenario_catches(ap::mutants::exclusion_holds_leaver, leaver_outlasts_exclusion);
  check_scenario_catches(cp::Mutant::kOrphanTtlReturns, merged_orphan_is_persisted);
}

TEST_CASE("cluster mutants: orphans do no harm to an inner keyspace") {
  check_scenario_catches(node::mutants::eviction_reported,
                         [] { return excluded_member_has_evicted_rows(false); });
  check_scenario_catches(node::mutants::inner_change_unguarded,
                         [] { return excluded_member_has_evicted_rows(true); });
  check_scenario_catches(node::mutants::inner_change_unguarded,
                         [] { return orphaned_persist_meets_inner_keyspace(true); });
}

TEST_CASE("cluster mutants: the loss of the only copy raises the alarm") {
  check_scenario_catches(node::mutants::loss_unnoticed, only_copy_is_lost);
  check_scenario_catches(node::mutants::link_proves_disk, only_copy_is_lost);
}

TEST_CASE("cluster mutants: no second cluster runs beside a listed member with data") {
  check_scenario_catches(node::mutants::refusing_member_ignored,
                         [] { return empty_pair_meets_lone_member(true); });
  check_scenario_catches(node::mutants::awaited_member_not_shared,
                         [] { return empty_pair_meets_lone_member(false); });
  check_scenario_catches(node::mutants::awaited_member_forgotten,
                         [] { return empty_pair_meets_lone_member(true, true); });
  check_scenario_catches(node::mutants::restored_cluster_ignored,
                         [] { return lone_founder_meets_restored_cluster(Mode::kCp); });
}

TEST_CASE("cluster mutants: a restored member rejoins with a corrupted lifecycle record") {
  check_scenario_catches(node::mutants::restored_member_disowned,
                         [] { return restored_members_lose_records(Mode::kCp, 2); });
}

TEST_CASE("cluster mutants: a failed save of a state file is retried soon") {
  check_scenario_catches(node::mutants::save_retried_late, rebuild_is_recorded_after_sync_errors);
}

TEST_CASE("cluster mutants: a failed save of the users is repeated at once") {
  check_scenario_catches(node::mutants::access_save_not_repeated, users_are_saved_after_sync_error);
}

TEST_CASE("cluster mutants: users that could not be saved are fetched again") {
  check_scenario_catches(node::mutants::outdated_access_trusted,
                         [] { return unsaved_users_are_fetched_again(Mode::kCp); });
  check_scenario_catches(node::mutants::outdated_access_trusted,
                         [] { return unsaved_users_are_fetched_again(Mode::kAp); });
}

TEST_CASE("cluster mutants: a salvage omits the writes that have moved to a keyspace") {
  check_scenario_catches(ap::mutants::moved_write_salvaged,
                         [] { return moved_rows_are_salvaged({}); });
  for (const ClusterVersion version : {ClusterVersion::k1, ClusterVersion::kNewest}) {
    check_scenario_catches(node::mutants::leaving_salvage_waits,
                           [&] { return leaving_member_salvages(version); });
  }
  check_scenario_catches(node::mutants::leaving_salvage_ignores_fence, [] {
    return moved_rows_are_salvaged({.election = 8 * kSecond, .removes = 1}) +
           moved_rows_are_salvaged({.election = 8 * kSecond, .removes = 2});
  });
  for (const std::string outer : {"", "outer/"}) {
    check_scenario_catches(node::mutants::salvage_trusts_old_rules, [&] {
      return moved_rows_are_salvaged({.outer = outer, .election = 8 * kSecond});
    });
  }
}

TEST_CASE("cluster mutants: a leader with an outdated report lifts the fence") {
  check_scenario_catches(node::mutants::outdated_report_holds_fence,
                         [] { return fence_meets_rebuilding_leader("", ""); });
}

TEST_CASE("cluster mutants: a late Hello replaces no disk") {
  check_scenario_catches(cp::Mutant::kLateHelloReplacesDisk, hello_of_lost_disk_is_late);
}

TEST_CASE("cluster mutants: quorums overlap") {
  check_scenario_catches(ap::mutants::rebuilt_replica_votes,
                         [] { return holder_is_rebuilt(false); });
  check_scenario_catches(ap::mutants::rebuild_forgotten, [] { return holder_is_rebuilt(true); });
  check_scenario_catches(ap::mutants::removal_shrinks_quorum, holders_are_removed);
  check_scenario_catches(ap::mutants::excluded_member_confirmed, excluded_member_writes);
  check_scenario_catches(capstan::mutants::deleted_store_is_new, holder_loses_store);
}

TEST_CASE("cluster mutants: a write at quorum reads first") {
  check_scenario_catches(ap::mutants::blind_overwrite, write_meets_lagging_replica);
  check_scenario_catches(ap::mutants::held_retry_refused, retry_waits_beside_first_attempt);
  check_scenario_catches(ap::mutants::held_write_meets_fence, reading_write_meets_fence);
}

TEST_CASE("cluster mutants: a request waits only for a quorum that is possible") {
  check_scenario_catches(ap::mutants::opening_peer_unreachable, quorum_requests_cross_switches);
  check_scenario_catches(ap::mutants::rebuilt_peer_awaited, quorum_needs_rebuilt_peer);
}

TEST_CASE("cluster mutants: a returning node is ready when it has its backlog") {
  const auto returns = [](Absence absence, Missed missed) {
    return [=] { return node_returns(Mode::kAp, absence, missed); };
  };
  using enum Absence;
  using enum Missed;
  check_scenario_catches(node::mutants::backlog_ignored, returns(kRestart, kDefaultKeyspace));
  for (const int renewing : {0, 2}) {
    check_scenario_catches(node::mutants::restoration_not_awaited,
                           [=] { return renewed_key_is_restored_late(renewing); });
  }
  check_scenario_catches(node::mutants::pause_unnoticed, returns(kPause, kDefaultKeyspace));
  check_scenario_catches(node::mutants::heal_unnoticed, returns(kPartition, kDefaultKeyspace));
  check_scenario_catches(node::mutants::missed_keyspace_ready,
                         [] { return node_returns(Mode::kCp, kPartition, kNewKeyspace); });
  check_scenario_catches(node::mutants::both_sides_wait,
                         [] { return minorities_heal({{0, 1}, {2, 3}}, 4); });
  check_scenario_catches(node::mutants::backlog_target_moves, node_returns_under_load);
  check_scenario_catches(node::mutants::backlog_single_round, backlog_grows_during_wait);
  check_scenario_catches(node::mutants::lost_link_ends_backlog, links_drop_during_backlog);
  check_scenario_catches(node::mutants::brief_stall_unready, node_stalls_briefly);
}

TEST_CASE("cluster mutants: a ready node serves the default level") {
  check_scenario_catches(node::mutants::default_level_ignored,
                         [] { return node_is_isolated_at("quorum"); });
  check_scenario_catches(node::mutants::uncounted_replica_ready,
                         [] { return disks_are_replaced_at_quorum(3, 0); });
  check_scenario_catches(node::mutants::upgrade_awaits_level, upgrade_is_paced_at_quorum);
  check_scenario_catches(ap::mutants::rebuilt_peers_unpolled, four_of_five_have_no_quorum);
}

TEST_CASE("cluster mutants: a replacement keeps the quorum, and quorums overlap") {
  check_scenario_catches(ap::mutants::joiner_blocks_quorum,
                         [] { return dead_member_is_replaced(DefaultOf::kServe, true); });
  check_scenario_catches(ap::mutants::joiner_recovers_early, joins_are_hidden_from_a_quorum);
  check_scenario_catches(ap::mutants::leavers_form_quorum, two_members_leave_at_once);
  check_scenario_catches(ap::mutants::rebuild_needs_all,
                         [] { return disks_are_replaced_at_quorum(5, 1); });
  check_scenario_catches(ap::mutants::rebuild_unannounced, lost_disk_has_confirmed);
}

TEST_CASE("cluster mutants: a refused read is not repeated at once") {
  cp::Mutants::set(static_cast<int>(cp::Mutant::kRefusedReadSpins));
  CHECK(leader_refuses_reads() != "");
  cp::Mutants::set(0);
}

}  // namespace
}  // namespace capstan::sim
