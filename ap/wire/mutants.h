// Planted bugs, one for each rule that this path rests on: a test turns one on and must see the
// oracles notice. Built in only under CAPSTAN_MUTANTS; otherwise they are constants and cost
// nothing.
#pragma once

namespace capstan::ap::mutants {

#ifdef CAPSTAN_MUTANTS
#define CAPSTAN_AP_MUTANT(name) inline bool name = false
#else
#define CAPSTAN_AP_MUTANT(name) inline constexpr bool name = false
#endif

CAPSTAN_AP_MUTANT(reuse_actor);       // I1  a wiped or rolled-back disk goes on as the same actor
CAPSTAN_AP_MUTANT(no_removal_index);  // I6  deletes leave no entry in the change index
CAPSTAN_AP_MUTANT(early_cover);       // I3  coverage is raised before the slice is complete
CAPSTAN_AP_MUTANT(forget_ahead);      // I4  a bucket that is ahead forgets its own vector
CAPSTAN_AP_MUTANT(fifo_only);         // I5  a delta is applied before what it depends on
CAPSTAN_AP_MUTANT(gc_unsafe);         // I7  tombstones go without anyone's word
CAPSTAN_AP_MUTANT(gc_ack_only);       // I7  ... or with only half of the condition
CAPSTAN_AP_MUTANT(other_group);       // I7  ... or with that of who does not know all members
CAPSTAN_AP_MUTANT(gc_slot_early);     // I7  part of a counter goes before the reset that took it
CAPSTAN_AP_MUTANT(old_slots_return);  // I3  part of a counter comes back from an old copy
CAPSTAN_AP_MUTANT(keep_exposed);      // I9  a write older than a forgotten delete stays as it is
CAPSTAN_AP_MUTANT(outlived_return);   // I9  ... or one that only an old copy had
CAPSTAN_AP_MUTANT(trust_clock);       // a replica uses its wall clock without verifying it
CAPSTAN_AP_MUTANT(any_node);          // a client is served where what it has seen is not there yet
CAPSTAN_AP_MUTANT(end_wins);         // what a key's end takes away, it also takes from later writes
CAPSTAN_AP_MUTANT(removal_early);    // what says "removed" goes while an addition may still come
CAPSTAN_AP_MUTANT(siblings_return);  // a sibling that was replaced comes back from an old copy
CAPSTAN_AP_MUTANT(back_early);       // what a damaged copy kept comes back before all were met
CAPSTAN_AP_MUTANT(gap_forgotten);    // records behind a WAL gap are replayed once it is released
CAPSTAN_AP_MUTANT(lists_precede_gap);    // records after a WAL gap name a list from before it
CAPSTAN_AP_MUTANT(clock_falls_after_gap);  // below a timestamp whose correction is lost
CAPSTAN_AP_MUTANT(skipped_delta_no_gap);  // replay applies what depends on a delta that it lacks
CAPSTAN_AP_MUTANT(log_founded_alone);    // one of three members bootstraps the keyspace log
CAPSTAN_AP_MUTANT(voter_released);       // a member is removed before the keyspace Raft log is open
CAPSTAN_AP_MUTANT(salvage_without_ttl);  // salvaged writes lose their TTLs
CAPSTAN_AP_MUTANT(salvage_pushed);       // a restored write is sent before it is durable
CAPSTAN_AP_MUTANT(peer_register_dropped);  // a rebuild drops a write that its origin has lost
CAPSTAN_AP_MUTANT(restored_slot_renamed);  // a restored increment does not merge with its original
CAPSTAN_AP_MUTANT(restored_reset_unsent);  // a full sync omits the reset of a restored increment
CAPSTAN_AP_MUTANT(concurrent_restores);    // two replicas restore the same register
CAPSTAN_AP_MUTANT(restored_writes_not_awaited);  // the same, during a membership change
CAPSTAN_AP_MUTANT(correction_revives);     // a timestamp correction undoes a background removal
CAPSTAN_AP_MUTANT(salvage_by_timestamp);   // an uncorrected timestamp in the WAL hides later writes
CAPSTAN_AP_MUTANT(script_effect_dropped);  // the real run omits the last write of a script
CAPSTAN_AP_MUTANT(contacts_kept);          // a joining member waits for contacts that were removed
CAPSTAN_AP_MUTANT(any_still);              // "as before" is taken for whatever beat was heard last
CAPSTAN_AP_MUTANT(yes_wins);        // who had not heard that a right was taken back gives it again
CAPSTAN_AP_MUTANT(past_forgotten);  // I5  what a write had seen of past lives is not minded
CAPSTAN_AP_MUTANT(late_relay);  // I7  what a member wrote in a past life still comes through others
CAPSTAN_AP_MUTANT(no_horizon);  // I8  level 1 serves peers it has forgotten too much for
CAPSTAN_AP_MUTANT(sync_reads_live);            // I10 the slices of a sync show different instants
CAPSTAN_AP_MUTANT(slices_unstaged);            // I10 each slice is visible on arrival
CAPSTAN_AP_MUTANT(any_server_continues);       // I10 a server that lacks staged writes continues
CAPSTAN_AP_MUTANT(stage_outlives_tombstone);   // I10 so does one that has collected their deletes
CAPSTAN_AP_MUTANT(index_trimmed_during_sync);  // I8  a served sync loses its index entries
CAPSTAN_AP_MUTANT(sync_outlives_index);        // I8  it continues without them
CAPSTAN_AP_MUTANT(abandoned_sync_holds_index); // I7  it delays the collection until its timeout
CAPSTAN_AP_MUTANT(publish_before_checkpoint);  // I10 a crash can lose the rest of a publication
CAPSTAN_AP_MUTANT(surviving_write_discarded);  // I9  a write that survived all deletes is stale
CAPSTAN_AP_MUTANT(stable_write_discarded);     // I9  so is a write that all members once had
CAPSTAN_AP_MUTANT(horizon_sent_first);         // I9  an unrelated delete makes a write stale
CAPSTAN_AP_MUTANT(deleted_keys_unsent);        // a full sync carries only the GC horizon
CAPSTAN_AP_MUTANT(deleted_keys_ignored);       // I9  its receiver does not keep the deleted keys
CAPSTAN_AP_MUTANT(import_skips_writes);        // an import covers deletes that it does not carry
CAPSTAN_AP_MUTANT(member_imported);            // an import brings the writes of a current member
CAPSTAN_AP_MUTANT(future_write_imported);      // an import spreads the time of a wrong clock
CAPSTAN_AP_MUTANT(import_never_ends);          // an abandoned import blocks all syncs
CAPSTAN_AP_MUTANT(forgotten_member_ignored);   // a full member that no peer lists stays outside
CAPSTAN_AP_MUTANT(eviction_skips_log);         // an unreachable voter is removed before Raft knows
CAPSTAN_AP_MUTANT(joiner_admits_anyone);       // a node adds itself through a joining member
CAPSTAN_AP_MUTANT(rebuild_blocks_removal);     // corrupted members cannot remove a lost one
CAPSTAN_AP_MUTANT(publication_forgotten);      // I10 a restart does not resume a publication
CAPSTAN_AP_MUTANT(reads_during_publication);   // I10 requests do not wait for their buckets
CAPSTAN_AP_MUTANT(serves_during_publication);  // I10 a replica serves a half-merged state
CAPSTAN_AP_MUTANT(publication_not_a_dependency);  // I5  a write omits the half-merged sync
CAPSTAN_AP_MUTANT(split_batch_pushed);  // I10 the parts of a large request are pushed one by one
CAPSTAN_AP_MUTANT(split_batch_torn);    // I10 replay applies the first parts of a large request

CAPSTAN_AP_MUTANT(expiry_is_final);  // an expiry writes tombstones although a renewal can exist
CAPSTAN_AP_MUTANT(renewal_ignored);  // a replica accepts a mark that its renewal overrules
CAPSTAN_AP_MUTANT(earlier_incarnations_assumed);  // an expiry covers writes that have not arrived
CAPSTAN_AP_MUTANT(stable_marks_unsent);           // a full sync omits the rows that marks hide
CAPSTAN_AP_MUTANT(hidden_rows_uncompared);        // it leaves such rows on an old copy
CAPSTAN_AP_MUTANT(overtaking_write_expires);      // a half-merged sync leaves an old TTL in force
CAPSTAN_AP_MUTANT(marks_salvaged);                // a rebuilt replica repeats its old marks
CAPSTAN_AP_MUTANT(persist_collected);          // an old copy can expire a key that has lost its TTL
CAPSTAN_AP_MUTANT(persist_removes_other_ttl);  // collecting a PERSIST removes a concurrent TTL
CAPSTAN_AP_MUTANT(removed_time_spares);    // an expired write returns when a sync removes its TTL
CAPSTAN_AP_MUTANT(old_copy_renewal_seen);  // an expiry counts an old copy's later renewal as seen
CAPSTAN_AP_MUTANT(old_copy_write_seen);    // or the writes of its next window
CAPSTAN_AP_MUTANT(moved_write_salvaged);   // a write that another keyspace has taken is restored
CAPSTAN_AP_MUTANT(restored_slot_keeps_marker);  // a remove-wins marker is never collected
CAPSTAN_AP_MUTANT(seal_covers_old_copy);      // a seal takes over the omissions of its expiry time
CAPSTAN_AP_MUTANT(deletion_covers_old_copy);  // a large delete removes writes that it has not seen
CAPSTAN_AP_MUTANT(next_window_saves_restored);  // a TTL keeps elements that its node had expired
CAPSTAN_AP_MUTANT(held_write_counts_expired);   // a TTL does not keep the survivors of an expiry
CAPSTAN_AP_MUTANT(passed_renewal_restores);     // expired elements return in the next window
CAPSTAN_AP_MUTANT(lower_incarnation_seen);   // a renewal counts an old copy's later expiry as seen
CAPSTAN_AP_MUTANT(next_window_overrules);    // a TTL that was set after an expiry undoes it
CAPSTAN_AP_MUTANT(awaited_key_unsealed);     // its expired renewal removes later writes
CAPSTAN_AP_MUTANT(answer_stays_unanswered);  // a replica waits for contents that no peer has
CAPSTAN_AP_MUTANT(claims_outlast_disk);      // older claims make writes stable once a disk has left
CAPSTAN_AP_MUTANT(large_key_sealed);         // a peer seals every large key whose expiry arrives
CAPSTAN_AP_MUTANT(contents_left_behind);     // a member hands over a renewal without its contents
CAPSTAN_AP_MUTANT(suspension_salvaged);      // a suspended TTL returns and is never resumed
CAPSTAN_AP_MUTANT(edit_expires_in_salvage);  // an APPEND expires with the string that it extended
CAPSTAN_AP_MUTANT(kept_ttl_unsalvaged);  // a string loses the suspended TTL that its SET has kept
CAPSTAN_AP_MUTANT(late_time_outlasted);  // expired contents take the TTL of a concurrent window
CAPSTAN_AP_MUTANT(cleanup_adds);         // the removal of expired increments counts as an addition

CAPSTAN_AP_MUTANT(excluded_member_collects);  // it drops a tombstone before its orphan report
CAPSTAN_AP_MUTANT(exclusion_holds_leaver);  // it never releases a member that still excludes it
CAPSTAN_AP_MUTANT(lone_joiner_collects);      // it garbage-collects before it knows the members
CAPSTAN_AP_MUTANT(displaced_actor_kept);  // a running peer stays refused after another disk's beat

// Slow links and zones
CAPSTAN_AP_MUTANT(member_list_repeated);       // each outdated heartbeat gets the member list
CAPSTAN_AP_MUTANT(arriving_pushes_pulled);     // a sync fetches the writes that are being pushed
CAPSTAN_AP_MUTANT(stalled_pushes_pulled);      // the same, while packets are being retransmitted
CAPSTAN_AP_MUTANT(pushes_follow_gap);          // pushes that a sync must bring anyway are sent
CAPSTAN_AP_MUTANT(zones_pushed_directly);      // a write crosses once for each remote member
CAPSTAN_AP_MUTANT(every_member_pulls_across);  // so does a heal
CAPSTAN_AP_MUTANT(gateway_assumed_linked);     // a zone waits for a gateway that has no link
CAPSTAN_AP_MUTANT(remote_heartbeats_unpaced);  // heartbeats fill the link between two zones

// The conflict log
CAPSTAN_AP_MUTANT(conflicts_not_copied);       // an entry stays on the replica that has logged it
CAPSTAN_AP_MUTANT(copied_conflicts_unlogged);  // a crash loses the copied entries
CAPSTAN_AP_MUTANT(conflicts_left_behind);      // a member leaves before its entries are copied
CAPSTAN_AP_MUTANT(hidden_increment_unlisted);  // an increment of a non-numeric value has no entry
CAPSTAN_AP_MUTANT(removal_forgotten);          // a late addition beats a collected removal
CAPSTAN_AP_MUTANT(discard_not_replayed);       // a crash during its merge keeps a late addition
CAPSTAN_AP_MUTANT(unlisted_removal_ignored);   // it beats a removal that has left the list
CAPSTAN_AP_MUTANT(late_deadline_unlisted);     // the entry of an imported value can lack its TTL
CAPSTAN_AP_MUTANT(renewed_amount_unlisted);    // a restarted counter hides a renewed amount
CAPSTAN_AP_MUTANT(counter_delete_forgotten);   // an increment hides a late delete from the log

#undef CAPSTAN_AP_MUTANT

}  // namespace capstan::ap::mutants
