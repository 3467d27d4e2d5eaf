// Switches that each disable one rule of the lifecycle (docs/testing.md). They exist only under
// CAPSTAN_MUTANTS, and are constants otherwise.
#pragma once

namespace capstan::node::lifecycle_mutants {

#ifdef CAPSTAN_MUTANTS
#define CAPSTAN_LIFECYCLE_MUTANT(name) inline bool name = false
#else
#define CAPSTAN_LIFECYCLE_MUTANT(name) inline constexpr bool name = false
#endif

CAPSTAN_LIFECYCLE_MUTANT(founds_alone);        // an empty AP node founds without a majority
CAPSTAN_LIFECYCLE_MUTANT(founds_version_1);    // founding leaves the cluster version at 1
CAPSTAN_LIFECYCLE_MUTANT(empty_is_filled);     // the stores of a new disk count as filled
CAPSTAN_LIFECYCLE_MUTANT(fill_forgotten);      // a restart ends the fill
CAPSTAN_LIFECYCLE_MUTANT(old_copy_serves);     // a replica that lacks stable writes keeps serving
CAPSTAN_LIFECYCLE_MUTANT(duplicate_admitted);  // a second process replaces the link of the first
CAPSTAN_LIFECYCLE_MUTANT(second_cluster);      // a member that founded again keeps its own cluster
CAPSTAN_LIFECYCLE_MUTANT(removed_stays);       // a removed member does not exit
CAPSTAN_LIFECYCLE_MUTANT(loss_unnoticed);      // no alarm for writes that went with a disk
CAPSTAN_LIFECYCLE_MUTANT(damaged_record_trusted);    // the stores count as filled after such damage
CAPSTAN_LIFECYCLE_MUTANT(outdated_keyspace_serves);  // keyspaces take writes during a log recovery
CAPSTAN_LIFECYCLE_MUTANT(rollback_noticed_late);     // they do until the next tick
CAPSTAN_LIFECYCLE_MUTANT(former_replica_trusted);  // a replica that has left proves a peer outdated
CAPSTAN_LIFECYCLE_MUTANT(removed_member_rebuilds);  // a removed member is told that it lacks data
CAPSTAN_LIFECYCLE_MUTANT(new_log_not_awaited);      // a new disk is ready before it has its vote
CAPSTAN_LIFECYCLE_MUTANT(unacknowledged_is_loss);   // a write that its origin never stored counts

#undef CAPSTAN_LIFECYCLE_MUTANT

}  // namespace capstan::node::lifecycle_mutants
