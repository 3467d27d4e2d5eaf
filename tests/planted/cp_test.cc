// Each rule of CP recovery is broken once, and its scenario must notice.
#include <doctest/doctest.h>

#include <functional>
#include <string>
#include <utility>
#include <variant>

#include "cp/raft/mutants.h"
#include "tests/cp/engine/backoff_scenarios.h"
#include "tests/cp/engine/cp_cluster.h"
#include "tests/cp/engine/distant_member.h"
#include "tests/cp/engine/expired_reads.h"
#include "tests/cp/engine/first_contact.h"
#include "tests/cp/engine/large_entries.h"
#include "tests/cp/engine/late_snapshot.h"
#include "tests/cp/engine/lost_writes.h"
#include "tests/cp/engine/new_witness.h"
#include "tests/cp/engine/range_credit_scenarios.h"
#include "tests/cp/engine/replaced_entries.h"
#include "tests/cp/engine/restored_disks.h"
#include "tests/cp/raft/raft_builder.h"
#include "tests/cp/raft/returning_disk.h"
#include "tests/cp/raft/reused_copy.h"
#include "tests/cp/state/batch_model.h"
#include "tests/cp/state/dropped_keyspace.h"
#include "tests/cp/state/layout_scenarios.h"
#include "tests/cp/state/outdated_orphans.h"
#include "tests/cp/state/pages/layout_twins.h"
#include "tests/cp/state/pages/tree_model.h"
#include "tests/cp/state/redis_history_model.h"
#include "tests/cp/state/script_scenarios.h"

namespace capstan::test {
namespace {

void check_caught(cp::Mutant mutant, const std::function<bool()>& scenario) {
  CAPTURE(static_cast<int>(mutant));
  CHECK(scenario());
  cp::Mutants::set(static_cast<int>(mutant));
  CHECK(!scenario());
  cp::Mutants::set(0);
}

TEST_CASE("mutants: retries without backoff are caught") {
  check_caught(cp::Mutant::kHandoverWithoutBackoff, handovers_back_off);
  check_caught(cp::Mutant::kForwardWithoutBackoff, large_forward_backs_off);
}

TEST_CASE("mutants: a second vote after a restart is caught") {
  check_caught(cp::Mutant::kVoteForgotten, [] {
    cp::Raft restarted = member({.term = 4, .vote = k2});
    restarted.step(k3, ask(4, {{3}, {9}}));
    const cp::Ready ready = restarted.take_ready();
    return !std::get<cp::VoteReply>(ready.send_after_durable.at(0).message.body).granted;
  });
}

TEST_CASE("mutants: a compaction that sweeps under a long range is caught") {
  check_caught(cp::Mutant::kSweepUnderRange, [] {
    CpCluster cluster({.members = 1, .range_slice_keys = 10});
    const int leader = cluster.elect();
    for (int i = 10; i < 40; ++i) cluster.put_now(leader, "k" + std::to_string(i), "old");
    Request range;
    range.body = RangeRequest{.range = {"k", "l"}};
    range.more_ready = [] {};
    const auto stream = cluster.wait(cluster.submit(leader, std::move(range))).range;
    REQUIRE(stream != nullptr);
    cluster.put_now(leader, "k35", "new");
    cluster.ask(leader, CompactRequest{.revision = 32, .physical = false});
    cluster.run(1000);
    return cluster.engine(leader).mvcc().sweep_state().swept.value == 0;
  });
}

TEST_CASE("mutants: a wrong share for long ranges is caught") {
  check_caught(cp::Mutant::kOtherGroupsEarnNothing, busy_turn_earns_slices);
  check_caught(cp::Mutant::kColdRangesThrottled, reloaded_pages_cost_nothing);
  check_caught(cp::Mutant::kPageFaultsFree, page_faults_end_a_turn);
  check_caught(cp::Mutant::kBlockedRangeLosesPlace, ranges_keep_their_place);
  check_caught(cp::Mutant::kBlockedRangeLosesCredit, ranges_keep_their_credit);
}

TEST_CASE("mutants: a restored majority that does not wait is caught") {
  check_caught(cp::Mutant::kRestoredMajorityHurries, [] {
    RestoredCluster restored;
    return second_restore_elects_nobody(restored, true);
  });
}

TEST_CASE("mutants: a restored disk that votes at once is caught") {
  check_caught(cp::Mutant::kRestoredVotesAtOnce, [] {
    RestoredCluster restored;
    return second_restore_elects_nobody(restored, false);
  });
}

TEST_CASE("mutants: a member that forgets a peer's replaced disk is caught") {
  check_caught(cp::Mutant::kReplacedDiskForgotten, [] {
    CpCluster cluster(3);
    return returning_disk_elects_nobody(cluster);
  });
}

TEST_CASE("mutants: a member that reuses a forgotten incarnation is caught") {
  check_caught(cp::Mutant::kIncarnationReused, reused_copy_gets_new_incarnations);
  check_caught(cp::Mutant::kRelayedIncarnationIgnored, relayed_incarnation_is_superseded);
}

TEST_CASE("mutants: a witness that reports an applied write as failed is caught") {
  check_caught(cp::Mutant::kWitnessRequeues, new_witness_reports_unknown);
}

TEST_CASE("mutants: a member that uses the replaced entries of its WAL is caught") {
  check_caught(cp::Mutant::kDeadEntriesSent, catch_up_skips_replaced_entries);
  check_caught(cp::Mutant::kRefilledGapImpairs, recovered_member_keeps_vote);
}

TEST_CASE("mutants: a recovering member that keeps a deposed leader is caught") {
  check_caught(cp::Mutant::kDeposedLeaderKept, empty_followers_give_up_their_leader);
}

TEST_CASE("mutants: an orphan that revives a removed key is caught") {
  check_caught(cp::Mutant::kOutdatedOrphanMerges, outdated_orphans_stay_listed);
}

TEST_CASE("mutants: a batch that differs from its writes is caught") {
  check_caught(cp::Mutant::kBatchSharesId, batches_equal_their_writes);
  check_caught(cp::Mutant::kBatchIgnoresEpoch, batches_equal_their_writes);
}

TEST_CASE("mutants: a second founding is caught") {
  check_caught(cp::Mutant::kOldHelloFounds, forms_once);
}

TEST_CASE("mutants: a late write to a dropped keyspace is caught") {
  check_caught(cp::Mutant::kDroppedKeyspaceWritable, refuses_keys_after_last_drop);
}

TEST_CASE("mutants: an empty member that waits forever is caught") {
  check_caught(cp::Mutant::kDamagedFounderAwaited, forms_with_damaged_founder);
  check_caught(cp::Mutant::kFirstListRequired, [] {
    CpCluster cluster(3);
    return rejoins_with_outdated_list(cluster);
  });
}

TEST_CASE("mutants: a member that overlooks a conflict is caught") {
  using enum cp::Mutant;
  check_caught(kConflictIgnored, [] { return LostWrites({}).holder_stops(); });
  check_caught(kCommitNotRecorded, [] { return LostWrites({}).holder_stops(); });
  check_caught(kSnapshotNotCompared, [] { return LostWrites({40, true}).holder_stops(); });
  check_caught(kReadBeforeLogMatch, [] { return LostWrites({}).holder_serves_no_early_read(); });
  check_caught(kConflictForgotten, [] {
    LostWrites lost({});
    return lost.holder_stops() && lost.holder_stops_again();
  });
}

TEST_CASE("mutants: a catch-up that is slow or does not finish is caught") {
  using enum cp::Mutant;
  check_caught(kLogNotRetained,
               [] { return DistantMember(kSnapshotUnderLoad).needs_one_snapshot(); });
  check_caught(kIdleClusterPaced, idle_cluster_is_not_paced);
  check_caught(kReleasedGroupsRead, prompt_member_needs_no_snapshot);
  check_caught(kNeededMemberPaced, needed_member_is_not_paced);
  check_caught(kReadyWhileBehind, [] {
    DistantMember distant(kSnapshotUnderLoad);
    for (int i = 0; i < 100; ++i) distant.tick();
    return !distant.cluster.engine(distant.member).caught_up();
  });
}

TEST_CASE("mutants: stalled or repeated replication of large entries is caught") {
  using enum cp::Mutant;
  check_caught(kFullWindowSilent, full_window_survives_lost_acknowledgements);
  check_caught(kLargeProbe, [] { return copies_for_a_slow_disk(false) == 1; });
  check_caught(kTimeoutIgnoresSize, [] { return copies_for_a_slow_disk(true) == 1; });
}

TEST_CASE("mutants: a wrong count, a missed removal and an unconverted element are caught") {
  check_caught(cp::Mutant::kCountIgnoresRevision, [] { return page_counts_match_model(1); });
  check_caught(cp::Mutant::kConversionSkipsRow, conversion_reaches_every_element);
  check_caught(cp::Mutant::kEvictedRemovalForgotten, [] {
    LayoutStore store;
    return watch_survives_many_removals(store);
  });
}

TEST_CASE("mutants: broken rules of pages and of the conversion to them are caught") {
  using enum cp::Mutant;
  check_caught(kMergeDropsBound, [] { return page_tree_matches_model(2); });
  check_caught(kRollbackKeepsPages, refused_command_leaves_no_member);
  check_caught(kBoundarySkipsRow, conversion_keeps_every_member);
  check_caught(kPartKeepsRevision, watch_sees_the_last_write_to_pages);
  check_caught(kPartCountedAsCollection, half_converted_set_counts_once);
  check_caught(kKeptValuePurged, kept_values_follow_their_fields);
  check_caught(kReleasedRowStays, kept_values_follow_their_fields);
}

TEST_CASE("mutants: a snapshot that drops acknowledged entries is caught") {
  check_caught(cp::Mutant::kSnapshotDropsSuffix, [] { return late_snapshot_keeps_entries(false); });
  check_caught(cp::Mutant::kSnapshotDropsSuffix, [] { return late_snapshot_keeps_entries(true); });
}

TEST_CASE("mutants: broken rules of the history of Redis writes are caught") {
  using enum cp::Mutant;
  for (const cp::Mutant mutant : {kFreedHistoryRead, kEtcdHistoryFreed, kOlderHistoryLeaks}) {
    check_caught(mutant, [] { return redis_history_matches_model(1); });
  }
}

TEST_CASE("mutants: a script that is kept only in memory is caught") {
  check_caught(cp::Mutant::kScriptNotStored, named_script_survives_a_restart);
}

TEST_CASE("mutants: a request that sees an expired key is caught") {
  check_caught(cp::Mutant::kExpiredKeyRead, [] { return first_expired_result(1, 6'000).empty(); });
  check_caught(cp::Mutant::kDeadlineNotAwaited, [] { return first_expired_result(2, 0).empty(); });
}

}  // namespace
}  // namespace capstan::test
