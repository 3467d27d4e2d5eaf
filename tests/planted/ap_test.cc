// Each rule of the replica is broken once and must be missed.
#include "ap/wire/mutants.h"

#include <doctest/doctest.h>

#include <string>
#include <utility>

#include "ap/engine/mutants.h"
#include "ap/engine/stop_handover.h"
#include "tests/ap/engine/cleanup_scenarios.h"
#include "tests/ap/engine/late_write_scenarios.h"
#include "tests/ap/engine/next_window_scenarios.h"
#include "tests/ap/engine/recovery_scenarios.h"
#include "tests/ap/engine/removals.h"
#include "tests/ap/engine/renewal_scenarios.h"
#include "tests/ap/engine/suspended_string_scenarios.h"
#include "tests/ap/engine/watch_scenarios.h"
#include "tests/ap/replica/directed.h"

namespace capstan::ap::test {
namespace {

class Planted {
 public:
  explicit Planted(bool& bug) : bug_(bug) { bug_ = true; }
  ~Planted() { bug_ = false; }

 private:
  bool& bug_;
};

}  // namespace

TEST_CASE("mutants: a hidden increment is in the conflict log") {
  const Planted bug(mutants::hidden_increment_unlisted);
  CHECK(text_hides_increments() != "");
}

// The servers of release 0.2.0 behave like this mutant.
TEST_CASE("mutants: the holder discards a stale write if the server does not pull first") {
  mutants::horizon_sent_first = true;
  CHECK(old_value_meets_forgotten_delete(true, ClusterVersion::k3) == "");
  mutants::outlived_return = true;
  CHECK(old_value_meets_forgotten_delete(true, ClusterVersion::k3) != "");
  mutants::horizon_sent_first = mutants::outlived_return = false;
}

TEST_CASE("mutants: every broken rule of the replica is caught") {
  const std::pair<bool*, std::string (*)()> directed[] = {
      {&mutants::gc_ack_only, late_write_meets_tombstone},
      {&mutants::no_horizon, old_copy_returns},
      {&mutants::index_trimmed_during_sync, [] { return writes_become_stable_during_sync(false); }},
      {&mutants::sync_outlives_index, [] { return writes_become_stable_during_sync(true); }},
      {&mutants::abandoned_sync_holds_index, requester_leaves_sync},
      {&mutants::surviving_write_discarded, refilled_replica_gets_old_write},
      {&mutants::outlived_return, [] { return old_value_meets_forgotten_delete(true); }},
      {&mutants::outlived_return, [] { return old_value_meets_forgotten_delete(false); }},
      {&mutants::outlived_return, [] { return old_addition_meets_forgotten_reset(true); }},
      {&mutants::outlived_return, [] { return old_addition_meets_forgotten_reset(false); }},
      {&mutants::past_forgotten, write_replaces_that_of_past_life},
      {&mutants::keep_exposed, early_write_meets_forgotten_delete},
      {&mutants::old_slots_return, [] { return old_count_returns(true); }},
      {&mutants::end_wins, write_meets_end},
      {&mutants::other_group, peer_knows_another_member},
      {&mutants::removal_early, removal_waits_for_addition},
      {&mutants::removal_early, clear_waits_for_additions},
      {&mutants::gap_forgotten, slice_follows_released_gap},
      {&mutants::lists_precede_gap, [] { return retired_actors_precede_gap(true); }},
      {&mutants::skipped_delta_no_gap, [] { return retired_actors_precede_gap(false); }},
      {&mutants::clock_falls_after_gap, [] { return gap_meets_correction("set k"); }},
      {&mutants::contacts_kept, contacts_are_removed},
      {&mutants::forgotten_member_ignored, [] { return configured_peers_are_replaced(2); }},
      {&mutants::forgotten_member_ignored, [] { return configured_peers_are_replaced(3); }},
      {&mutants::correction_revives, [] { return correction_meets_removal("hset", "del k", 3600); }},
      {&mutants::salvage_by_timestamp, salvage_follows_clock_correction},
      {&mutants::horizon_sent_first, [] { return old_copy_pulls_first(ClusterVersion::k3); }},
      {&mutants::deleted_keys_unsent, [] { return late_writes_return(WayBack::kSalvage, 0); }},
      {&mutants::deleted_keys_ignored, [] { return late_writes_return(WayBack::kImport, 7); }},
      {&mutants::removal_forgotten, [] { return late_addition_meets_removal(WayBack::kImport); }},
      {&mutants::unlisted_removal_ignored, [] { return late_addition_meets_removal(WayBack::kSalvage, 0); }},
      {&mutants::discard_not_replayed, crash_while_late_addition_merges},
      {&mutants::late_deadline_unlisted, [] { return late_values_lose(WayBack::kImport); }},
      {&mutants::renewed_amount_unlisted, renewed_counter_restarts},
      {&mutants::counter_delete_forgotten, moved_counter_restarts},
      {&mutants::import_skips_writes, import_meets_old_copy},
      {&mutants::member_imported, import_of_current_member},
      {&mutants::future_write_imported, import_from_wrong_clock},
      {&mutants::import_never_ends, import_is_abandoned},
      {&mutants::salvage_pushed, crash_follows_restore},
      {&mutants::restored_slot_renamed, copy_of_rebuild_returns},
      {&mutants::restored_slot_renamed, copy_with_original_returns},
      {&mutants::restored_slot_renamed, [] { return delete_meets_original(1); }},
      {&mutants::restored_slot_keeps_marker,
       [] { return restored_element_is_removed("rw.rem s x"); }},
      {&mutants::restored_reset_unsent, old_copy_follows_delete},
      {&mutants::restored_reset_unsent, restart_precedes_old_copies},
      {&mutants::salvage_without_ttl, expiry_follows_restored_register},
      {&mutants::restored_writes_not_awaited, replicas_restore_during_member_change},
      {&mutants::concurrent_restores, replicas_restore_one_register},
      {&mutants::voter_released, member_leaves_before_log_opens},
      {&mutants::any_still, short_heartbeat_follows_lost_one},
      {&mutants::split_batch_pushed, peer_gets_large_transaction},
      {&mutants::split_batch_torn, crash_tears_large_transaction},
      {&mutants::expiry_is_final, write_follows_missed_renewal},
      {&mutants::renewal_ignored, write_follows_missed_renewal},
      {&mutants::delete_keeps_marks, delete_follows_missed_renewal},
      {&mutants::refusal_expires_key, refusal_follows_missed_renewal},
      {&mutants::contents_not_awaited, read_precedes_restored_contents},
      {&mutants::local_renewal_awaited, renewing_node_stops_during_heal},
      {&mutants::expiry_awaits_all, cache_runs_while_member_is_away},
      {&mutants::expiry_ignores_writes, [] { return backlog_shrinks_beside(300); }},
      {&mutants::standby_joins_backlog, [] { return expire_backlog(false); }},
      {&mutants::earlier_incarnations_assumed, expiry_precedes_earlier_incarnation},
      {&mutants::hidden_rows_skipped,
       [] {
         const Planted without_seal(mutants::passed_renewal_restores);  // either rule suffices here
         return missed_renewal_expires_too();
       }},
      {&mutants::late_time_outlasted, expired_window_meets_later_one},
      {&mutants::late_time_outlasted, salvaged_time_replaces_expired_one},
      {&mutants::stable_marks_unsent, empty_node_is_filled_beside_stable_mark},
      {&mutants::marks_salvaged, corrupted_node_has_missed_persist},
      {&mutants::persist_collected, old_copy_has_missed_persist},
      {&mutants::persist_removes_other_ttl, persist_meets_new_value},
      {&mutants::hidden_rows_uncompared, old_copy_has_missed_persist},
      {&mutants::overtaking_write_expires, write_overtakes_expiry_in_sync},
      {&mutants::next_window_overrules, next_window_overtakes_expiry_in_sync},
      {&mutants::old_copy_renewal_seen, old_copy_renews_in_lower_incarnation},
      {&mutants::old_copy_write_seen, old_copy_writes_in_lower_incarnation},
      {&mutants::removed_time_spares, removal_of_ttl_meets_expired_field},
      {&mutants::seal_covers_old_copy, old_copy_meets_seal},
      {&mutants::deletion_covers_old_copy, old_copy_meets_large_delete},
      {&mutants::passed_renewal_restores, expiry_meets_passed_renewal},
      {&mutants::next_window_saves_restored, [] { return NextWindowRun().problem(); }},
      {&mutants::cleanup_adds, [] { return removal_meets_cleanup(kSlotTypes.front(), 1); }},
      {&mutants::cleanup_adds, [] { return deadline_meets_cleanup(kSlotTypes.front()); }},
      {&mutants::held_write_counts_expired, survivor_is_renewed_in_next_window},
      {&mutants::edit_keeps_old_string, [] { return SuspendedStringRun().problem(); }},
      {&mutants::put_drops_suspension,
       [] {
         return SuspendedStringRun{.truth = SuspendedStringRun::Truth::kWrongClock,
                                   .put = PutRequest{.key = "s", .value = "5", .ignore_lease = true}}
             .problem();
       }},
      {&mutants::edit_expires_in_salvage,
       [] { return SuspendedStringRun{.restarts_again = true, .is_corrupted = true}.problem(); }},
      {&mutants::kept_ttl_unsalvaged,
       [] {
         const auto truth = SuspendedStringRun::Truth::kWrongClock;
         const SuspendedStringRun run{truth, "set s 1", "incr s; set s 5 keepttl", true, true};
         return run.problem();
       }},
      {&mutants::edit_omits_mark,
       [] { return SuspendedStringRun{SuspendedStringRun::Truth::kRenewed}.problem(); }},
      {&mutants::grant_detaches_keys, restarted_node_grants_live_lease},
      {&mutants::grant_revives_keys, expired_lease_is_granted_again},
      {&mutants::lower_incarnation_seen, old_copy_expires_in_lower_incarnation},
      {&mutants::awaited_key_unsealed, write_follows_awaited_renewal},
      {&mutants::answer_stays_unanswered, two_new_windows_meet},
      {&mutants::lone_joiner_collects, joiner_restarts_without_members},
      {&mutants::salvaged_slot_misrouted, salvaged_counter_is_evicted_in_sync},
      {&mutants::unstable_row_deleted, late_element_is_renewed},
      {&mutants::suspension_salvaged, suspended_ttl_is_salvaged},
      {&mutants::hidden_rows_skipped, expired_renewal_meets_later_window},
      {&mutants::contents_left_behind, renewing_node_is_removed},
      {&mutants::contents_left_behind, renewing_node_stops_gracefully},
      {&mutants::large_key_sealed, [] { return expired_collection_is_refilled(2500); }},
      {&mutants::claims_outlast_disk, [] { return renewing_disk_leaves(true); }},
      {&mutants::claims_outlast_disk, [] { return renewing_disk_leaves(false); }},
  };
  for (const auto& row : directed) {
    INFO("directed schedule ", &row - directed);
    CHECK(row.second() == "");
    const Planted planted(*row.first);
    CHECK(row.second() != "");
  }
  CHECK(old_count_returns(false) == "");
}

TEST_CASE("mutants: watches advance while a long command is suspended") {
  CHECK(watch_catches_up_during_long_command() == "");
  const Planted planted(mutants::watches_wait_for_job);
  CHECK(watch_catches_up_during_long_command() != "");
}

TEST_CASE("mutants: a stopping replica waits for a repair that it writes during the stop") {
  const auto waits_for_repair = [] {
    Schedule s({.nodes = 2});
    s.write(0, "a", "v");
    s.heal();
    StopHandover handover(s.replica(0), [](MemberId) { return true; });
    REQUIRE(handover.is_over(0));
    s.write(0, "a", "repaired");
    const bool waits = !handover.is_over(2 * StopHandover::kAllPeersTicks);
    s.heal();
    CHECK(handover.is_over(3 * StopHandover::kAllPeersTicks));
    return waits;
  };
  CHECK(waits_for_repair());
  const Planted planted(mutants::stop_keeps_repairs);
  CHECK(!waits_for_repair());
}

}  // namespace capstan::ap::test
