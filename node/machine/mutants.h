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

CAPSTAN_NODE_MUTANT(handover_unfinished);     // a member leaves before its keyspaces are copied
CAPSTAN_NODE_MUTANT(backup_omits_keyspace);   // a backup lacks the stores of AP keyspaces
CAPSTAN_NODE_MUTANT(backup_omits_warnings);   // a backup of a lagging member has no warning
CAPSTAN_NODE_MUTANT(leaving_leader_stays);    // a leader keeps its office during its handover
CAPSTAN_NODE_MUTANT(unfilled_part_reported);  // a replica that is being rebuilt confirms a fence

#undef CAPSTAN_NODE_MUTANT

}  // namespace capstan::node::mutants
