// Mutants of the pages of an AP key; see crdt/key/mutants.h.
#pragma once

namespace capstan::key_mutants {

#ifdef CAPSTAN_MUTANTS
inline bool hidden_cells_counted = false;
inline bool restored_cells_uncounted = false;
#else
inline constexpr bool hidden_cells_counted = false;
inline constexpr bool restored_cells_uncounted = false;
#endif

}  // namespace capstan::key_mutants
