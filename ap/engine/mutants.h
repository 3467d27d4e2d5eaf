// Mutants of the AP engine. ap/wire/mutants.h has those of the replication protocol.
#pragma once

namespace capstan::ap::mutants {

#ifdef CAPSTAN_MUTANTS
#define CAPSTAN_ENGINE_MUTANT(name) inline bool name = false
#else
#define CAPSTAN_ENGINE_MUTANT(name) inline constexpr bool name = false
#endif

CAPSTAN_ENGINE_MUTANT(stop_keeps_writes);        // a graceful stop does not wait for its peers
CAPSTAN_ENGINE_MUTANT(stop_keeps_repairs);       // it ignores what the replica writes meanwhile
CAPSTAN_ENGINE_MUTANT(stop_after_short_outage);  // it gives up as soon as it reaches no peer
CAPSTAN_ENGINE_MUTANT(expiry_during_sync);       // TTLs are processed while a sync is half merged
CAPSTAN_ENGINE_MUTANT(batch_during_sync);        // a batch of commands reads a half-merged sync
CAPSTAN_ENGINE_MUTANT(batch_answered_early);  // its writes are acknowledged before they are durable

#undef CAPSTAN_ENGINE_MUTANT

}  // namespace capstan::ap::mutants
