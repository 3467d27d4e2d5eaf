// Mutants of the AP engine. ap/wire/mutants.h has those of the replication protocol.
#pragma once

namespace capstan::ap::mutants {

#ifdef CAPSTAN_MUTANTS
#define CAPSTAN_ENGINE_MUTANT(name) inline bool name = false
#else
#define CAPSTAN_ENGINE_MUTANT(name) inline constexpr bool name = false
#endif

CAPSTAN_ENGINE_MUTANT(stop_keeps_writes);         // a graceful stop does not wait for its peers
CAPSTAN_ENGINE_MUTANT(stop_trusts_joiner);        // it relies on a peer that has not joined yet
CAPSTAN_ENGINE_MUTANT(stopping_member_releases);  // a leaving member relies on it
CAPSTAN_ENGINE_MUTANT(stop_keeps_repairs);        // it ignores what the replica writes meanwhile
CAPSTAN_ENGINE_MUTANT(stop_after_short_outage);   // it gives up as soon as it reaches no peer
CAPSTAN_ENGINE_MUTANT(stop_during_long_sync);     // or while a peer is still fetching its writes
CAPSTAN_ENGINE_MUTANT(expiry_during_sync);        // TTLs are processed while a sync is half merged
CAPSTAN_ENGINE_MUTANT(batch_during_sync);         // a batch of commands reads a half-merged sync
CAPSTAN_ENGINE_MUTANT(batch_answered_early);  // its writes are acknowledged before they are durable
CAPSTAN_ENGINE_MUTANT(late_removal_ignored);  // a switch keeps an addition that it has copied
CAPSTAN_ENGINE_MUTANT(watches_wait_for_job);  // no watch stream is woken during a long command
CAPSTAN_ENGINE_MUTANT(page_ends_early);       // deleted keys count toward the end of a SCAN page
CAPSTAN_ENGINE_MUTANT(marker_evicted_first);  // a switch deletes a marker before its additions

CAPSTAN_ENGINE_MUTANT(salvaged_slot_misrouted);  // a switch reports an increment that it has copied

// Expiry
CAPSTAN_ENGINE_MUTANT(delete_keeps_marks);     // a renewal restores a key that a client has deleted
CAPSTAN_ENGINE_MUTANT(grant_detaches_keys);    // an unverified clock empties a live lease
CAPSTAN_ENGINE_MUTANT(grant_revives_keys);     // expired keys follow a new lease with the same ID
CAPSTAN_ENGINE_MUTANT(edit_keeps_old_string);  // APPEND after a restart keeps an expired string
CAPSTAN_ENGINE_MUTANT(put_drops_suspension);   // a put with ignore_lease removes a suspended TTL
CAPSTAN_ENGINE_MUTANT(edit_omits_mark);        // it replaces a renewed string without a conflict
CAPSTAN_ENGINE_MUTANT(contents_not_awaited);   // a quorum read misses the contents of a renewed key
CAPSTAN_ENGINE_MUTANT(local_renewal_awaited);  // it waits for a lost node's `local` renewal
CAPSTAN_ENGINE_MUTANT(expiry_awaits_all);      // no value is freed while a member is unreachable
CAPSTAN_ENGINE_MUTANT(standby_joins_backlog);  // every member expires the keys of a backlog
CAPSTAN_ENGINE_MUTANT(expiry_ignores_writes);  // it removes a constant number of keys per tick
CAPSTAN_ENGINE_MUTANT(refusal_expires_key);    // a command expires its key before it is refused
CAPSTAN_ENGINE_MUTANT(unstable_row_deleted);   // an expiry is final although a member lacks the row
CAPSTAN_ENGINE_MUTANT(hidden_rows_skipped);    // an expired renewal restores rows without a TTL

// A full or hung disk
CAPSTAN_ENGINE_MUTANT(stopped_merge_awaited);  // a request waits for a merge that cannot continue
CAPSTAN_ENGINE_MUTANT(refused_write_merges);   // a write waits for a merge before it is refused

// Consistency levels
CAPSTAN_ENGINE_MUTANT(quorum_write_unconfirmed);   // a vote confirms a write that it does not cover
CAPSTAN_ENGINE_MUTANT(quorum_read_unmerged);       // a read does not wait for the voters' writes
CAPSTAN_ENGINE_MUTANT(quorum_round_reused);        // a read joins a round that has already begun
CAPSTAN_ENGINE_MUTANT(all_reads_majority);         // a majority suffices for a read at `all`
CAPSTAN_ENGINE_MUTANT(all_writes_majority);        // and for a write
CAPSTAN_ENGINE_MUTANT(bound_ignored);              // a bounded read is always local
CAPSTAN_ENGINE_MUTANT(blind_delete);               // a delete does not read first
CAPSTAN_ENGINE_MUTANT(blind_overwrite);            // nor does a write that adds or overwrites
CAPSTAN_ENGINE_MUTANT(held_retry_refused);         // a waiting retry fails after its write has run
CAPSTAN_ENGINE_MUTANT(held_write_meets_fence);     // a switch refuses the writes that are reading
CAPSTAN_ENGINE_MUTANT(rebuilt_replica_votes);      // it counts as soon as one peer has filled it
CAPSTAN_ENGINE_MUTANT(restored_replica_votes);     // a replica from a backup counts at once
CAPSTAN_ENGINE_MUTANT(rebuild_forgotten);          // it counts again after a restart
CAPSTAN_ENGINE_MUTANT(removal_shrinks_quorum);     // a removed member stops counting at once
CAPSTAN_ENGINE_MUTANT(excluded_member_confirmed);  // a fenced replica votes for an excluded member
CAPSTAN_ENGINE_MUTANT(opening_peer_unreachable);   // a request does not wait for a peer's new store
CAPSTAN_ENGINE_MUTANT(rebuilt_peer_awaited);       // it waits for a peer whose vote cannot count
CAPSTAN_ENGINE_MUTANT(joiner_blocks_quorum);       // a joining member counts towards the total
CAPSTAN_ENGINE_MUTANT(leavers_form_quorum);        // two leaving members outvote the staying one
CAPSTAN_ENGINE_MUTANT(joiner_recovers_early);      // it counts although no quorum knows of its join
CAPSTAN_ENGINE_MUTANT(rebuild_needs_all);          // one absent member keeps a rebuilt replica out
CAPSTAN_ENGINE_MUTANT(rebuild_unannounced);        // the votes of its lost disk stay valid
CAPSTAN_ENGINE_MUTANT(rebuilt_peers_unpolled);  // only a request finds out that a peer is rebuilt
CAPSTAN_ENGINE_MUTANT(recovery_polls_unpaced);  // probes fill the link that a rebuild needs
CAPSTAN_ENGINE_MUTANT(orphan_ttl_dropped);      // an excluded member does not report its TTLs
CAPSTAN_ENGINE_MUTANT(orphan_renewal_dropped);  // it reports a renewal without the contents
CAPSTAN_ENGINE_MUTANT(orphan_delete_dropped);   // nor its delete of another member's orphan
CAPSTAN_ENGINE_MUTANT(orphan_persist_dropped);  // nor its removal of that orphan's TTL
CAPSTAN_ENGINE_MUTANT(repeated_steps_join);     // the commands of a script share one dot
CAPSTAN_ENGINE_MUTANT(watch_misses_expiry);     // EXEC runs although a watched key has expired
CAPSTAN_ENGINE_MUTANT(full_replica_grows);      // a full replica runs a script that adds data

#undef CAPSTAN_ENGINE_MUTANT

}  // namespace capstan::ap::mutants
