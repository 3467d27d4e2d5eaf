// Mutants of the AP engine. ap/wire/mutants.h has those of the replication protocol.
#pragma once

namespace capstan::ap::mutants {

// A graceful stop does not wait until a peer has the replica's writes.
#ifdef CAPSTAN_MUTANTS
inline bool stop_keeps_writes = false;
#else
inline constexpr bool stop_keeps_writes = false;
#endif

}  // namespace capstan::ap::mutants
