// Mutants of the rules for orphans and misrouted writes. A simulation turns one on, and an oracle
// must notice. Without CAPSTAN_MUTANTS they are constants.
#pragma once

namespace capstan::node::mutants {

#ifdef CAPSTAN_MUTANTS
#define CAPSTAN_ORPHAN_MUTANT(name) inline bool name = false
#else
#define CAPSTAN_ORPHAN_MUTANT(name) inline constexpr bool name = false
#endif

CAPSTAN_ORPHAN_MUTANT(orphan_ttl_dropped);      // an excluded member does not report its TTLs
CAPSTAN_ORPHAN_MUTANT(orphan_delete_dropped);   // nor its delete of another member's orphan
CAPSTAN_ORPHAN_MUTANT(misrouted_hidden);        // misrouted writes stay in their store
CAPSTAN_ORPHAN_MUTANT(misrouted_while_moving);  // rows are evicted before their keyspace has them
CAPSTAN_ORPHAN_MUTANT(late_writes_deleted);     // a store that ended is deleted in any case
CAPSTAN_ORPHAN_MUTANT(stop_keeps_orphans);      // a graceful stop does not wait for their report
CAPSTAN_ORPHAN_MUTANT(stop_before_handover);    // it stops following the rules before the handover
CAPSTAN_ORPHAN_MUTANT(stop_during_switch);      // it does not wait for a switch that excludes it

#undef CAPSTAN_ORPHAN_MUTANT

}  // namespace capstan::node::mutants
