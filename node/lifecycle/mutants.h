// Mutants of the lifecycle. Each switch disables one rule, and a test must detect its absence.
// The switches are variables only under CAPSTAN_MUTANTS. Otherwise they are constants.
// tests/sim/mutants.cc registers them by name.
#pragma once

namespace capstan::node::mutants {

#ifdef CAPSTAN_MUTANTS
#define CAPSTAN_NODE_MUTANT(name) inline bool name = false
#else
#define CAPSTAN_NODE_MUTANT(name) inline constexpr bool name = false
#endif

CAPSTAN_NODE_MUTANT(corruption_loss_unnoticed);  // all replicas are rebuilt empty without an alarm
CAPSTAN_NODE_MUTANT(founds_alone);               // an empty AP node founds without a majority
CAPSTAN_NODE_MUTANT(founds_version_1);           // founding leaves the cluster version at 1
CAPSTAN_NODE_MUTANT(empty_is_filled);            // the stores of a new disk count as filled
CAPSTAN_NODE_MUTANT(fill_forgotten);             // a restart ends the fill
CAPSTAN_NODE_MUTANT(old_copy_serves);            // a replica that lacks stable writes keeps serving
CAPSTAN_NODE_MUTANT(duplicate_admitted);         // a second process replaces the link of the first
CAPSTAN_NODE_MUTANT(second_cluster);            // a member that founded again keeps its own cluster
CAPSTAN_NODE_MUTANT(member_changes_mode);       // a refusal makes a member give up its directory
CAPSTAN_NODE_MUTANT(removed_stays);             // a removed member does not exit
CAPSTAN_NODE_MUTANT(removal_looks_rejected);    // it is `rejected` until it misses its leader
CAPSTAN_NODE_MUTANT(loss_unnoticed);            // no alarm for writes that went with a disk
CAPSTAN_NODE_MUTANT(link_proves_disk);          // nor if the link precedes the first heartbeat
CAPSTAN_NODE_MUTANT(damaged_record_founds);     // a node with a damaged record is a founder
CAPSTAN_NODE_MUTANT(outdated_keyspace_serves);  // keyspaces take writes during a log recovery
CAPSTAN_NODE_MUTANT(former_replica_trusted);    // a replica that has left proves a peer outdated
CAPSTAN_NODE_MUTANT(removed_member_rebuilds);   // a removed member is told that it lacks data
CAPSTAN_NODE_MUTANT(unacknowledged_is_loss);    // a write that its origin never stored counts
CAPSTAN_NODE_MUTANT(restoration_not_awaited);   // a node is ready before renewed keys are back
CAPSTAN_NODE_MUTANT(backlog_ignored);           // the first report of a peer makes a node ready
CAPSTAN_NODE_MUTANT(backlog_target_moves);      // a returning node waits for the latest report
CAPSTAN_NODE_MUTANT(lost_link_ends_backlog);    // it is ready while its links reconnect
CAPSTAN_NODE_MUTANT(backlog_single_round);      // it ignores the writes made during a long wait
CAPSTAN_NODE_MUTANT(missed_keyspace_ready);     // and the keyspaces created during its absence
CAPSTAN_NODE_MUTANT(pause_unnoticed);           // a node is ready when it resumes
CAPSTAN_NODE_MUTANT(heal_unnoticed);            // the minority stays ready after a heal
CAPSTAN_NODE_MUTANT(both_sides_wait);           // a heal makes every node unready
CAPSTAN_NODE_MUTANT(brief_stall_unready);       // a reconnect makes a node unready at once

CAPSTAN_NODE_MUTANT(refusing_member_ignored);    // empty nodes found beside a member with data
CAPSTAN_NODE_MUTANT(awaited_member_not_shared);  // they do if only one of them has heard of it
CAPSTAN_NODE_MUTANT(awaited_member_forgotten);   // or after a restart
CAPSTAN_NODE_MUTANT(removed_member_awaited);     // they wait for it after its removal
CAPSTAN_NODE_MUTANT(restored_member_disowned);   // a damaged record splits a restored CP cluster
CAPSTAN_NODE_MUTANT(failed_handshake_ignored);   // or if the TLS handshake with it fails
CAPSTAN_NODE_MUTANT(slow_handshake_ignored);     // or is still in progress
CAPSTAN_NODE_MUTANT(greeting_ignored);           // or if no link follows its greeting
CAPSTAN_NODE_MUTANT(taken_address_ignored);      // a single node serves in another node's place
CAPSTAN_NODE_MUTANT(restored_cluster_ignored);   // its wiped first member keeps its own cluster
CAPSTAN_NODE_MUTANT(slow_founding_wins);         // a slow clock makes a second cluster the earlier
CAPSTAN_NODE_MUTANT(lone_restore_ready);         // a restored member ignores its peers' refusals

CAPSTAN_NODE_MUTANT(foreign_data_admitted);      // any later cluster counts as a lost disk
CAPSTAN_NODE_MUTANT(foreign_list_admitted);      // so does an empty node with any member list
CAPSTAN_NODE_MUTANT(any_address_admitted);       // or at any address
CAPSTAN_NODE_MUTANT(former_address_listed);      // or at an address in outdated flags
CAPSTAN_NODE_MUTANT(whole_cluster_merges);       // an earlier cluster on the same hosts merges
CAPSTAN_NODE_MUTANT(restored_founding_trusted);  // two restores of one backup are one cluster
CAPSTAN_NODE_MUTANT(restored_list_ignored);      // members that are restored again split off
CAPSTAN_NODE_MUTANT(known_disk_ignored);         // the members of a restored cluster cannot move
CAPSTAN_NODE_MUTANT(former_address_forgotten);   // a rebuilt member does not know the first list
CAPSTAN_NODE_MUTANT(stranger_refusal_counts);    // the refusals of strangers stop a member
CAPSTAN_NODE_MUTANT(stranger_is_answered);       // an empty stranger learns how to join

#undef CAPSTAN_NODE_MUTANT

}  // namespace capstan::node::mutants
