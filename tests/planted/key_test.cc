// A directed history must detect each mutant of an AP key.
#include <doctest/doctest.h>

#include <algorithm>
#include <cstddef>
#include <initializer_list>
#include <string>
#include <utility>

#include "ap/key/mutants.h"
#include "crdt/key/mutants.h"
#include "tests/ap/engine/excluded_key_scenarios.h"
#include "tests/ap/engine/key_merge_scenarios.h"
#include "tests/ap/engine/key_recovery_scenarios.h"
#include "tests/ap/engine/key_scenarios.h"
#include "tests/ap/engine/late_write_scenarios.h"
#include "tests/ap/engine/recovery_scenarios.h"
#include "tests/ap/key/paged_replicas.h"
#include "tests/ap/legacy/conversion_scenarios.h"
#include "tests/crdt/key/scenarios.h"
#include "tests/crdt/key/transfers.h"

namespace capstan::key_test {

TEST_CASE("mutants: every broken rule of an AP key is caught") {
  using namespace key_mutants;  // NOLINT(google-build-using-namespace)
  const auto fails = [](const Scenario& scenario) { return !scenario.run().empty(); };
  REQUIRE(std::ranges::none_of(scenarios(), fails));
  std::size_t position = 0;
  for (bool* mutant : {&renewal_holds_nothing,
                       &renewal_holds_expired,
                       &renewal_beats_delete,
                       &ttl_fits_any_string,
                       &edit_omits_ttl,
                       &empty_key_keeps_ttl,
                       &read_waits_for_expiry,
                       &merge_before_own_expiry,
                       &expiry_covers_both_sides,
                       &late_ttl_ignored,
                       &late_message_expires,
                       &expiry_restarts_slot,
                       &expired_value_unlisted,
                       &unverified_clock_trusted,
                       &early_expiry_stays,
                       &unverified_expiry_frees,
                       &overwritten_string_unlisted,
                       &freeing_drops_tag,
                       &freed_value_not_fetched,
                       &total_not_fetched,
                       &unstable_state_collected,
                       &restored_write_collected,
                       &snapshot_totals_dropped,
                       &expiry_collected_directly,
                       &collected_slot_returns}) {
    CAPTURE(++position);
    *mutant = true;
    CHECK(std::ranges::any_of(scenarios(), fails));
    *mutant = false;
  }
}

TEST_CASE("mutants: every broken rule of a key's pages is caught") {
  for (bool* mutant :
       {&key_mutants::hidden_cells_counted, &key_mutants::restored_cells_uncounted}) {
    *mutant = true;
    CHECK(ap::test::renewal_restores_part_of_a_page() != "");
    *mutant = false;
  }
}

TEST_CASE("mutants: every broken rule of a key's transfer is caught") {
  key_mutants::staged_totals_dropped = key_mutants::repair_unsent = true;
  CHECK(increment_follows_reserved_expiry() != "");
  CHECK(repair_reaches_peer() != "");
  key_mutants::staged_totals_dropped = key_mutants::repair_unsent = false;
  key_mutants::reserved_total_assumed = true;
  CHECK(delta_overtakes_reserved_key() != "");
  key_mutants::reserved_total_assumed = false;
  key_mutants::staged_values_freed = true;
  CHECK(expiry_follows_reserved_renewal() != "");
  key_mutants::staged_values_freed = false;
  for (bool* mutant : {&key_mutants::part_forgets_head, &key_mutants::part_drops_totals}) {
    CHECK(parts_meet_passed_deadline() == "");
    *mutant = true;
    CHECK(parts_meet_passed_deadline() != "");
    *mutant = false;
  }
}

TEST_CASE("mutants: every broken rule of an engine that stores keys is caught") {
  using namespace key_mutants;  // NOLINT(google-build-using-namespace)
  const ap::test::KeyLayout layout;
  const std::initializer_list<std::pair<bool*, std::string (*)()>> rows = {
      {&score_order_ignores_head, ap::test::delete_spares_part_of_sorted_set},
      {&expiry_omits_totals, ap::test::crash_follows_expiry_in_merge},
      {&expiry_logged_apart, ap::test::crash_follows_expiry_in_merge},
      {&replayed_expiry_verified, ap::test::fast_clock_expires_staged_key},
      {&clock_corrected_between_parts, ap::test::clock_is_corrected_between_parts},
      {&senders_totals_dropped, ap::test::renewal_follows_expiry_in_batch},
      {&empty_key_split, ap::test::split_command_empties_key},
      {&renewed_key_stays_due, ap::test::expiry_follows_renewed_keys},
      {&stored_changes_unsent, [] { return ap::test::absent_member_reads_stored_changes(true); }},
      {&stored_changes_trimmed_whole,
       [] { return ap::test::absent_member_reads_stored_changes(false); }},
      {&filtered_key_current, ap::test::reads_follow_large_sync},
      {&collected_by_sender_unlisted, ap::test::ledger_keeps_dropped_writes},
      {&hidden_delete_unlisted, ap::test::ledger_keeps_dropped_writes},
      {&removed_member_collects, ap::test::removed_member_keeps_tombstone},
      {&salvaged_persist_dropped, ap::test::salvaged_persist_meets_salvaged_ttl},
      {&salvaged_expiry_beats_renewal, ap::test::salvaged_counter_meets_renewal},
      {&salvaged_deadline_ends_all, ap::test::salvaged_ttl_meets_later_field},
      {&salvaged_delete_lacks_total, ap::test::salvaged_delete_splits_counter},
      {&restored_slot_awaited, ap::test::garbage_follows_restored_increment},
      {&restored_slot_forgotten, ap::test::restart_precedes_old_copies},
      {&restored_member_renamed, ap::test::old_copy_follows_delete},
      {&salvaged_ttl_repeated, ap::test::register_is_restored_again},
      {&undone_removal_unlisted, ap::test::salvaged_delete_precedes_salvaged_increment},
      {&removed_members_slot_logged, ap::test::removed_members_increments_are_salvaged},
      {&deleted_increment_merged, ap::test::delete_cuts_growing_counter},
      {&outline_keeps_root, ap::test::repeated_report_finds_nothing},
      {&extended_key_detached, ap::test::keep_alive_follows_extended_key},
      {&hidden_register_hides_key, ap::test::import_follows_collected_delete},
      {&new_head_unannounced, ap::test::heal_is_announced},
      {&orphaned_stage_kept, ap::test::source_of_sync_is_lost},
      {&reservation_kept, ap::test::source_of_sync_is_away},
      {&stage_stops_freeing, ap::test::source_of_sync_is_away},
      {&interrupted_sync_delays_expiry, ap::test::source_of_sync_is_away},
      {&released_while_staged, ap::test::source_of_sync_is_away},
      {&replay_omits_parts, ap::test::crash_between_parts},
      {&replayed_part_lacks_clock, ap::test::crash_between_parts},
      {&repeated_sync_discards, ap::test::full_sync_is_merged_again},
      {&partial_merge_forgotten, ap::test::crash_between_parts},
      {&stale_part_forgotten, ap::test::import_follows_collected_delete},
      {&stale_write_kept, [] { return late_writes_return(ap::test::WayBack::kOldCopy, 0); }}};
  std::size_t position = 0;
  for (const auto& [mutant, scenario] : rows) {
    ++position;
    CAPTURE(position);
    CHECK(scenario() == "");
    *mutant = true;
    CHECK(scenario() != "");
    *mutant = false;
  }
}

TEST_CASE("mutants: a node that stores keys reports a value that outlives its delete") {
  const ap::test::KeyLayout layout;
  key_mutants::stale_write_kept = true;
  CHECK(ap::test::import_follows_collected_delete() == "the node reports a revived value");
  key_mutants::stale_write_kept = false;
}

TEST_CASE("mutants: every broken rule of the conversion to keys is caught") {
  using namespace key_mutants;  // NOLINT(google-build-using-namespace)
  const std::initializer_list<std::pair<bool*, std::string (*)()>> rows = {
      {&mark_converted_to_delete, ap::test::marks_meet_renewal_after_conversion},
      {&converted_ttl_holds_nothing, ap::test::marks_meet_renewal_after_conversion},
      {&older_slot_ends_hidden_write, ap::test::older_element_survives_expiry},
      {&other_grant_counts_as_revived, ap::test::grant_meets_converted_revocation},
      {&shared_name_drops_delete, ap::test::two_revocations_are_converted},
      {&edited_string_forgotten, ap::test::replaced_strings_are_converted},
      {&unlisted_write_counts_expired, ap::test::replaced_strings_are_converted},
      {&list_counter_restarts, ap::test::list_grows_after_conversion},
      {&ttl_without_context_unpublished, ap::test::ttl_of_version_1_is_converted},
      {&index_keeps_rows, ap::test::unreplicated_rows_are_converted},
      {&enclosed_write_expires, ap::test::kept_write_amid_expired_ones},
      {&enclosing_slot_removed, ap::test::second_renewal_after_conversion},
      {&restored_write_unheld, ap::test::restored_write_has_later_ttl},
      {&seal_unconverted, ap::test::seal_is_converted},
      {&deferred_delete_unconverted, ap::test::deferred_delete_is_converted},
      {&converted_edit_loses_origin, ap::test::edit_meets_renewal_after_conversion},
      {&unpublished_key_served, ap::test::sync_meets_conversion},
      {&publication_unanswered, ap::test::new_disk_meets_publication},
      {&replaced_grant_lost, ap::test::second_grant_is_converted},
      {&pending_key_unpublished, ap::test::replicas_convert_differently},
      {&publication_unanswered, ap::test::replicas_convert_differently}};
  std::size_t position = 0;
  for (const auto& [mutant, scenario] : rows) {
    ++position;
    CAPTURE(position);
    *mutant = true;
    CHECK(scenario() != "");
    *mutant = false;
  }
}

}  // namespace capstan::key_test
