// Mutants of the storage and replication of AP keys; see crdt/key/mutants.h.
#pragma once

namespace capstan::key_mutants {

#ifdef CAPSTAN_MUTANTS
#define CAPSTAN_KEY_MUTANT(name) inline bool name = false
#else
#define CAPSTAN_KEY_MUTANT(name) inline constexpr bool name = false
#endif

// Pages
CAPSTAN_KEY_MUTANT(hidden_cells_counted);
CAPSTAN_KEY_MUTANT(restored_cells_uncounted);
CAPSTAN_KEY_MUTANT(score_order_ignores_head);
// Replication
CAPSTAN_KEY_MUTANT(expiry_omits_totals);
CAPSTAN_KEY_MUTANT(expiry_logged_apart);
CAPSTAN_KEY_MUTANT(replayed_expiry_verified);
CAPSTAN_KEY_MUTANT(stale_write_kept);
CAPSTAN_KEY_MUTANT(repeated_sync_discards);
CAPSTAN_KEY_MUTANT(empty_key_split);
CAPSTAN_KEY_MUTANT(renewed_key_stays_due);
CAPSTAN_KEY_MUTANT(extended_key_detached);
CAPSTAN_KEY_MUTANT(hidden_register_hides_key);
CAPSTAN_KEY_MUTANT(new_head_unannounced);
CAPSTAN_KEY_MUTANT(stored_changes_unsent);
CAPSTAN_KEY_MUTANT(stored_changes_trimmed_whole);
CAPSTAN_KEY_MUTANT(filtered_key_current);
CAPSTAN_KEY_MUTANT(collected_by_sender_unlisted);
CAPSTAN_KEY_MUTANT(hidden_delete_unlisted);
CAPSTAN_KEY_MUTANT(removed_member_collects);
CAPSTAN_KEY_MUTANT(salvaged_persist_dropped);
CAPSTAN_KEY_MUTANT(salvaged_deadline_ends_all);
CAPSTAN_KEY_MUTANT(salvaged_expiry_beats_renewal);
CAPSTAN_KEY_MUTANT(salvaged_delete_lacks_total);
CAPSTAN_KEY_MUTANT(restored_slot_awaited);
CAPSTAN_KEY_MUTANT(restored_slot_forgotten);
CAPSTAN_KEY_MUTANT(restored_member_renamed);
CAPSTAN_KEY_MUTANT(salvaged_ttl_repeated);
CAPSTAN_KEY_MUTANT(removed_members_slot_logged);
CAPSTAN_KEY_MUTANT(undone_removal_unlisted);
CAPSTAN_KEY_MUTANT(deleted_increment_merged);
CAPSTAN_KEY_MUTANT(outline_keeps_root);
CAPSTAN_KEY_MUTANT(orphaned_stage_kept);
CAPSTAN_KEY_MUTANT(stage_stops_freeing);
CAPSTAN_KEY_MUTANT(released_while_staged);
CAPSTAN_KEY_MUTANT(reservation_kept);
CAPSTAN_KEY_MUTANT(interrupted_sync_delays_expiry);
CAPSTAN_KEY_MUTANT(trial_keeps_revisions);
// Parts of a large key (ap/replica/partial_merges.h)
CAPSTAN_KEY_MUTANT(replay_omits_parts);
CAPSTAN_KEY_MUTANT(replayed_part_lacks_clock);
CAPSTAN_KEY_MUTANT(partial_merge_forgotten);
CAPSTAN_KEY_MUTANT(stale_part_forgotten);
CAPSTAN_KEY_MUTANT(clock_corrected_between_parts);
// Conversion (ap/legacy/legacy.h)
CAPSTAN_KEY_MUTANT(mark_converted_to_delete);
CAPSTAN_KEY_MUTANT(seal_unconverted);
CAPSTAN_KEY_MUTANT(deferred_delete_unconverted);
CAPSTAN_KEY_MUTANT(converted_ttl_holds_nothing);
CAPSTAN_KEY_MUTANT(converted_edit_loses_origin);
CAPSTAN_KEY_MUTANT(index_keeps_rows);
CAPSTAN_KEY_MUTANT(pending_key_unpublished);
CAPSTAN_KEY_MUTANT(publication_unanswered);
CAPSTAN_KEY_MUTANT(unpublished_key_served);
CAPSTAN_KEY_MUTANT(replaced_grant_lost);
CAPSTAN_KEY_MUTANT(other_grant_counts_as_revived);
CAPSTAN_KEY_MUTANT(shared_name_drops_delete);
CAPSTAN_KEY_MUTANT(edited_string_forgotten);
CAPSTAN_KEY_MUTANT(older_slot_ends_hidden_write);
CAPSTAN_KEY_MUTANT(ttl_without_context_unpublished);
CAPSTAN_KEY_MUTANT(list_counter_restarts);
CAPSTAN_KEY_MUTANT(enclosed_write_expires);
CAPSTAN_KEY_MUTANT(enclosing_slot_removed);
CAPSTAN_KEY_MUTANT(restored_write_unheld);

// Local conditions
CAPSTAN_KEY_MUTANT(conditions_unreported);
CAPSTAN_KEY_MUTANT(collected_key_unwatched);

#undef CAPSTAN_KEY_MUTANT

}  // namespace capstan::key_mutants
