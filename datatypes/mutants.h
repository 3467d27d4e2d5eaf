// Mutants of the data commands. Each switch disables one rule, and a simulator scenario must detect
// its absence. The switches are variables only under CAPSTAN_MUTANTS.
#pragma once

namespace capstan::data::mutants {

#ifdef CAPSTAN_MUTANTS
#define CAPSTAN_DATA_MUTANT(name) inline bool name = false
#else
#define CAPSTAN_DATA_MUTANT(name) inline constexpr bool name = false
#endif

CAPSTAN_DATA_MUTANT(pending_element_dropped);    // an unacknowledged element only expires
CAPSTAN_DATA_MUTANT(pending_element_leaves_cp);  // it does not block a switch to AP mode
CAPSTAN_DATA_MUTANT(empty_key_refused);          // a read of the empty key ends its script

#undef CAPSTAN_DATA_MUTANT

}  // namespace capstan::data::mutants
