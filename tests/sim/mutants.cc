#include "tests/sim/mutants.h"

#include <cstdlib>

#include "ap/engine/mutants.h"
#include "ap/wire/mutants.h"
#include "core/util/mutants.h"
#include "cp/raft/mutants.h"
#include "crdt/key/mutants.h"
#include "node/lifecycle/mutants.h"
#include "node/machine/mutants.h"

namespace capstan::sim {

#ifdef CAPSTAN_MUTANTS

namespace {

struct Switch {
  const char* name;
  bool* enabled;
};

// To register a switch, add a row here and a row to mutants.txt. A name works in both modes.
#define CAPSTAN_SWITCH(space, name) {#name, &space::name}
const Switch kSwitches[] = {
    CAPSTAN_SWITCH(ap::mutants, any_node),
    CAPSTAN_SWITCH(ap::mutants, any_still),
    CAPSTAN_SWITCH(ap::mutants, back_early),
    CAPSTAN_SWITCH(ap::mutants, clock_falls_after_gap),
    CAPSTAN_SWITCH(ap::mutants, gap_forgotten),
    CAPSTAN_SWITCH(ap::mutants, lists_precede_gap),
    CAPSTAN_SWITCH(ap::mutants, skipped_delta_no_gap),
    CAPSTAN_SWITCH(ap::mutants, surviving_write_discarded),
    CAPSTAN_SWITCH(ap::mutants, stable_write_discarded),
    CAPSTAN_SWITCH(ap::mutants, horizon_sent_first),
    CAPSTAN_SWITCH(ap::mutants, deleted_keys_unsent),
    CAPSTAN_SWITCH(ap::mutants, deleted_keys_ignored),
    CAPSTAN_SWITCH(ap::mutants, forgotten_member_ignored),
    CAPSTAN_SWITCH(ap::mutants, eviction_skips_log),
    CAPSTAN_SWITCH(ap::mutants, joiner_admits_anyone),
    CAPSTAN_SWITCH(ap::mutants, rebuild_blocks_removal),
    CAPSTAN_SWITCH(ap::mutants, contacts_kept),
    CAPSTAN_SWITCH(ap::mutants, salvage_without_ttl),
    CAPSTAN_SWITCH(ap::mutants, voter_released),
    CAPSTAN_SWITCH(ap::mutants, reuse_actor),
    CAPSTAN_SWITCH(ap::mutants, no_removal_index),
    CAPSTAN_SWITCH(ap::mutants, early_cover),
    CAPSTAN_SWITCH(ap::mutants, forget_ahead),
    CAPSTAN_SWITCH(ap::mutants, fifo_only),
    CAPSTAN_SWITCH(ap::mutants, gc_unsafe),
    CAPSTAN_SWITCH(ap::mutants, gc_ack_only),
    CAPSTAN_SWITCH(ap::mutants, no_horizon),
    CAPSTAN_SWITCH(ap::mutants, salvage_by_timestamp),
    CAPSTAN_SWITCH(ap::mutants, salvage_pushed),
    CAPSTAN_SWITCH(ap::mutants, peer_register_dropped),
    CAPSTAN_SWITCH(ap::mutants, restored_slot_renamed),
    CAPSTAN_SWITCH(ap::mutants, split_batch_pushed),
    CAPSTAN_SWITCH(ap::mutants, split_batch_torn),
    CAPSTAN_SWITCH(ap::mutants, sync_reads_live),
    CAPSTAN_SWITCH(ap::mutants, slices_unstaged),
    CAPSTAN_SWITCH(ap::mutants, any_server_continues),
    CAPSTAN_SWITCH(ap::mutants, publish_before_checkpoint),
    CAPSTAN_SWITCH(ap::mutants, publication_forgotten),
    CAPSTAN_SWITCH(ap::mutants, reads_during_publication),
    CAPSTAN_SWITCH(ap::mutants, serves_during_publication),
    CAPSTAN_SWITCH(ap::mutants, publication_not_a_dependency),
    CAPSTAN_SWITCH(ap::mutants, stop_keeps_writes),
    CAPSTAN_SWITCH(ap::mutants, batch_during_sync),
    CAPSTAN_SWITCH(ap::mutants, batch_answered_early),
    CAPSTAN_SWITCH(ap::mutants, trust_clock),
    CAPSTAN_SWITCH(ap::mutants, script_effect_dropped),
    CAPSTAN_SWITCH(ap::mutants, yes_wins),
    CAPSTAN_SWITCH(ap::mutants, expiry_is_final),
    CAPSTAN_SWITCH(ap::mutants, renewal_ignored),
    CAPSTAN_SWITCH(ap::mutants, cleanup_adds),
    CAPSTAN_SWITCH(key_mutants, renewal_holds_nothing),
    CAPSTAN_SWITCH(key_mutants, renewal_holds_expired),
    CAPSTAN_SWITCH(key_mutants, renewal_beats_delete),
    CAPSTAN_SWITCH(key_mutants, ttl_fits_any_string),
    CAPSTAN_SWITCH(key_mutants, empty_key_keeps_ttl),
    CAPSTAN_SWITCH(key_mutants, merge_before_own_expiry),
    CAPSTAN_SWITCH(key_mutants, expiry_covers_both_sides),
    CAPSTAN_SWITCH(key_mutants, late_ttl_ignored),
    CAPSTAN_SWITCH(node::mutants, handover_unfinished),
    CAPSTAN_SWITCH(node::mutants, backup_omits_keyspace),
    CAPSTAN_SWITCH(node::mutants, backup_omits_warnings),
    CAPSTAN_SWITCH(node::mutants, leaving_leader_stays),
    CAPSTAN_SWITCH(node::mutants, log_founder_removed),
    CAPSTAN_SWITCH(node::mutants, corruption_loss_unnoticed),
    CAPSTAN_SWITCH(node::mutants, unfilled_part_reported),
    CAPSTAN_SWITCH(node::mutants, provisional_part_reported),
    CAPSTAN_SWITCH(ap::mutants, orphan_ttl_dropped),
    CAPSTAN_SWITCH(node::mutants, misrouted_hidden),
    CAPSTAN_SWITCH(node::mutants, late_writes_deleted),
    CAPSTAN_SWITCH(ap::mutants, stop_keeps_repairs),
    CAPSTAN_SWITCH(node::mutants, misrouted_while_moving),
    CAPSTAN_SWITCH(node::mutants, founds_alone),
    CAPSTAN_SWITCH(node::mutants, founds_version_1),
    CAPSTAN_SWITCH(node::mutants, empty_is_filled),
    CAPSTAN_SWITCH(node::mutants, fill_forgotten),
    CAPSTAN_SWITCH(node::mutants, old_copy_serves),
    CAPSTAN_SWITCH(node::mutants, duplicate_admitted),
    CAPSTAN_SWITCH(node::mutants, second_cluster),
    CAPSTAN_SWITCH(node::mutants, foreign_list_admitted),
    CAPSTAN_SWITCH(node::mutants, removed_stays),
    CAPSTAN_SWITCH(node::mutants, loss_unnoticed),
    CAPSTAN_SWITCH(node::mutants, unacknowledged_is_loss),
    CAPSTAN_SWITCH(node::mutants, damaged_record_trusted),
    CAPSTAN_SWITCH(node::mutants, damaged_record_founds),
    CAPSTAN_SWITCH(node::mutants, outdated_keyspace_serves),
    CAPSTAN_SWITCH(node::mutants, new_log_not_awaited),
    CAPSTAN_SWITCH(node::mutants, backlog_ignored),
    CAPSTAN_SWITCH(ap::mutants, quorum_write_unconfirmed),
    CAPSTAN_SWITCH(ap::mutants, quorum_read_unmerged),
    CAPSTAN_SWITCH(ap::mutants, quorum_round_reused),
    CAPSTAN_SWITCH(ap::mutants, all_reads_majority),
    CAPSTAN_SWITCH(ap::mutants, all_writes_majority),
    CAPSTAN_SWITCH(ap::mutants, bound_ignored),
    CAPSTAN_SWITCH(ap::mutants, blind_delete),
    CAPSTAN_SWITCH(ap::mutants, blind_overwrite),
    CAPSTAN_SWITCH(node::mutants, cp_session_ignored),
    CAPSTAN_SWITCH(node::mutants, token_not_advanced),
    CAPSTAN_SWITCH(node::mutants, cold_rows_not_awaited),
    CAPSTAN_SWITCH(node::mutants, cold_request_overtaken),
    CAPSTAN_SWITCH(node::mutants, default_fence_ignored),
    CAPSTAN_SWITCH(node::mutants, founding_rows_kept),
    CAPSTAN_SWITCH(node::mutants, busy_tick_skips_eviction),
    CAPSTAN_SWITCH(ap::mutants, restored_replica_votes),
    CAPSTAN_SWITCH(node::mutants, request_ids_move_late),
    CAPSTAN_SWITCH(node::mutants, version_store_not_retried),
    CAPSTAN_SWITCH(node::mutants, orphan_ttl_unlisted),
    CAPSTAN_SWITCH(mutants, retry_without_rewrite),
    {"30", &mutants::no_directory_sync},
    {"31", &mutants::rot_cut_as_torn},
    {"33", &mutants::sync_error_ignored},
    {"37", &mutants::watch_splits_revision},
    {"38", &mutants::progress_early},
};
#undef CAPSTAN_SWITCH

}  // namespace

bool plant(Mode, const std::string& name) {
  for (const Switch& one : kSwitches) {
    if (name == one.name) return *one.enabled = true;
  }
  const int number = std::atoi(name.c_str());
  if (number > 0) cp::Mutants::set(number);
  return number > 0;
}

#else

bool plant(Mode, const std::string&) { return false; }

#endif

}  // namespace capstan::sim
