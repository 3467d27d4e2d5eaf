// Mutants of the node. Each switch disables one rule, and the simulator must detect its absence.
// The switches are variables only under CAPSTAN_MUTANTS. Otherwise they are constants.
// tests/sim/mutants.cc registers them by name.
#pragma once

namespace capstan::node::mutants {

#ifdef CAPSTAN_MUTANTS
#define CAPSTAN_NODE_MUTANT(name) inline bool name = false
#else
#define CAPSTAN_NODE_MUTANT(name) inline constexpr bool name = false
#endif

CAPSTAN_NODE_MUTANT(handover_unfinished);        // a member leaves before its keyspaces are copied
CAPSTAN_NODE_MUTANT(backup_omits_keyspace);      // a backup lacks the stores of AP keyspaces
CAPSTAN_NODE_MUTANT(backup_omits_warnings);      // a backup of a lagging member has no warning
CAPSTAN_NODE_MUTANT(backup_ignores_merge);       // a backup times out while a sync is being merged
CAPSTAN_NODE_MUTANT(backup_ignores_fence);       // it copies a store that a cutover has cleared
CAPSTAN_NODE_MUTANT(leaving_leader_stays);       // a leader keeps its office during its handover
CAPSTAN_NODE_MUTANT(log_founder_removed);        // the only voter of a new keyspace log is removed
CAPSTAN_NODE_MUTANT(unfilled_part_reported);     // a replica that is being rebuilt confirms a fence
CAPSTAN_NODE_MUTANT(provisional_part_reported);  // so does one that may still correct its writes
CAPSTAN_NODE_MUTANT(cp_session_ignored);         // a CP read does not wait for the token's revision
CAPSTAN_NODE_MUTANT(token_not_advanced);         // a reply returns the token of its request
CAPSTAN_NODE_MUTANT(default_fence_ignored);      // the founding group serves reads behind a fence
CAPSTAN_NODE_MUTANT(busy_tick_skips_eviction);   // a job in every tick keeps moved rows forever
CAPSTAN_NODE_MUTANT(replayed_rules_trusted);     // a new disk routes by a half-applied log
CAPSTAN_NODE_MUTANT(founding_rows_kept);         // it keeps the keys that have switched to CP mode
CAPSTAN_NODE_MUTANT(request_ids_move_late);      // a retry right after a switch applies again
CAPSTAN_NODE_MUTANT(old_group_watched);          // CP keys are watched in their former AP group
CAPSTAN_NODE_MUTANT(version_store_not_retried);  // a failed write of the cluster version is final
CAPSTAN_NODE_MUTANT(raft_member_unlisted);       // gossip never learns of a member that Raft has
CAPSTAN_NODE_MUTANT(removed_member_founds);      // a removed member serves a new, empty AP replica

// Rows that are not in memory
CAPSTAN_NODE_MUTANT(cold_rows_not_awaited);   // a request reads them on the event loop
CAPSTAN_NODE_MUTANT(cold_request_overtaken);  // a later write of its connection runs first

// The bootstrap of the keyspace log
CAPSTAN_NODE_MUTANT(removed_voter_awaited);   // it waits for a voter that was removed
CAPSTAN_NODE_MUTANT(log_bootstrapped_twice);  // the first voters repeat it on empty disks
CAPSTAN_NODE_MUTANT(sealed_log_trusted);      // a sole founder repeats it on an old copy
CAPSTAN_NODE_MUTANT(first_voters_unlogged);   // no entry names the first voters

// A node that has lost the keyspace list
CAPSTAN_NODE_MUTANT(own_member_list_trusted);  // it does not wait for a peer after a restart
CAPSTAN_NODE_MUTANT(log_proposal_trusted);     // its own proposal proves that the log is new
CAPSTAN_NODE_MUTANT(routed_before_fill);       // requests wait in the default keyspace's replica
CAPSTAN_NODE_MUTANT(token_cut_without_log);    // it drops the CP revision of a session token
CAPSTAN_NODE_MUTANT(wait_ignores_timeout);     // a request waits for the list beyond its timeout
CAPSTAN_NODE_MUTANT(empty_voter_counted);      // it counts towards the quorum for a removal
CAPSTAN_NODE_MUTANT(removal_checked_once);     // a removal misses a loss during its grace period

// Orphans and misrouted writes
CAPSTAN_NODE_MUTANT(orphan_ttl_unlisted);     // a TTL that cannot be merged is discarded
CAPSTAN_NODE_MUTANT(orphan_beats_removal);    // an orphaned RW.ADD undoes a concurrent RW.REM
CAPSTAN_NODE_MUTANT(orphan_also_misrouted);   // an orphan also enters the conflict log
CAPSTAN_NODE_MUTANT(misrouted_hidden);        // misrouted writes stay in their store
CAPSTAN_NODE_MUTANT(misrouted_while_moving);  // rows are evicted before their keyspace has them
CAPSTAN_NODE_MUTANT(late_writes_deleted);     // a store that ended is deleted in any case
CAPSTAN_NODE_MUTANT(stop_keeps_orphans);      // a graceful stop does not wait for their report
CAPSTAN_NODE_MUTANT(stop_before_handover);    // it stops following the rules before the handover
CAPSTAN_NODE_MUTANT(stop_during_switch);      // it does not wait for a switch that excludes it

CAPSTAN_NODE_MUTANT(cutover_before_orphan_ttl);  // a merged orphan enters AP mode without its TTL

// The lifecycle driver
CAPSTAN_NODE_MUTANT(damaged_record_trusted);  // the stores count as filled with a damaged record
CAPSTAN_NODE_MUTANT(rollback_noticed_late);   // a log rollback is noticed only at the next tick
CAPSTAN_NODE_MUTANT(foreign_increment_reported);  // a misrouted increment is also an orphan
CAPSTAN_NODE_MUTANT(eviction_reported);  // rows that moved to an inner keyspace count as deleted
CAPSTAN_NODE_MUTANT(inner_change_unguarded);  // an inner keyspace changes regardless of orphans
CAPSTAN_NODE_MUTANT(save_retried_late);       // a state file stays old after the disk has recovered
CAPSTAN_NODE_MUTANT(access_save_not_repeated);  // one I/O error leaves the users unsaved
CAPSTAN_NODE_MUTANT(outdated_access_trusted);   // a full disk leaves the old users on it
CAPSTAN_NODE_MUTANT(new_log_not_awaited);       // a new disk is ready before it has its vote

// Readiness at the default level
CAPSTAN_NODE_MUTANT(default_level_ignored);    // a node that refuses the default level is ready
CAPSTAN_NODE_MUTANT(uncounted_replica_ready);  // so is a replica that counts in no quorum yet
CAPSTAN_NODE_MUTANT(upgrade_awaits_level);  // a level of a later cluster version keeps it unready

CAPSTAN_NODE_MUTANT(carry_before_claim);   // a switch compares rows with an outdated state
CAPSTAN_NODE_MUTANT(fence_ignores_links);  // a switch fences before a slow link has the rows
CAPSTAN_NODE_MUTANT(outdated_report_holds_fence);    // a rebuilding leader keeps clients waiting
CAPSTAN_NODE_MUTANT(salvage_trusts_old_rules);       // a salvage does not wait for the log's leader
CAPSTAN_NODE_MUTANT(leaving_salvage_waits);          // it waits although it is outside the log
CAPSTAN_NODE_MUTANT(leaving_salvage_ignores_fence);  // it never waits if its member is leaving

// Batches
CAPSTAN_NODE_MUTANT(batch_read_unconfirmed);  // CP reads run without a read round

// The conflict log
CAPSTAN_NODE_MUTANT(conflicts_not_archived);  // a switch to CP mode discards it
CAPSTAN_NODE_MUTANT(late_writes_unlisted);    // it omits the writes of a store that is set aside
CAPSTAN_NODE_MUTANT(backup_omits_conflicts);  // a backup does not wait for the peers' entries

// Eviction
CAPSTAN_NODE_MUTANT(accesses_not_shared);     // a key that is read on another node counts as cold
CAPSTAN_NODE_MUTANT(inner_keyspace_evicted);  // the search for cold keys covers the whole prefix
CAPSTAN_NODE_MUTANT(writes_outrun_eviction);  // no write waits, however large the keyspace is
CAPSTAN_NODE_MUTANT(every_replica_evicts);    // each removes the whole excess after a partition

#undef CAPSTAN_NODE_MUTANT

}  // namespace capstan::node::mutants
