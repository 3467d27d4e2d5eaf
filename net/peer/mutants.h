// Mutants of the peer channel. Each switch disables one rule, and a scenario in
// tests/sim/slow_link_scenarios.h must detect its absence. The switches are variables only under
// CAPSTAN_MUTANTS.
#pragma once

namespace capstan::net::mutants {

#ifdef CAPSTAN_MUTANTS
#define CAPSTAN_PEER_MUTANT(name) inline bool name = false
#else
#define CAPSTAN_PEER_MUTANT(name) inline constexpr bool name = false
#endif

CAPSTAN_PEER_MUTANT(window_never_grows);     // a distant link stays almost empty
CAPSTAN_PEER_MUTANT(window_never_shrinks);   // bulk data builds a long queue
CAPSTAN_PEER_MUTANT(path_delay_kept);        // a longer path is taken for a queue for ever
CAPSTAN_PEER_MUTANT(any_delay_is_path);      // connections on one link outbid each other
CAPSTAN_PEER_MUTANT(reverse_queue_counted);  // transfers in opposite directions slow each other
CAPSTAN_PEER_MUTANT(window_outlives_link);   // a new connection floods a path that is now slower
CAPSTAN_PEER_MUTANT(messages_unsplit);       // heartbeats wait for a whole bulk message
CAPSTAN_PEER_MUTANT(streams_unannounced);    // the receiver does not know of a waiting stream
CAPSTAN_PEER_MUTANT(streams_in_sequence);    // one stream waits for the end of another

#undef CAPSTAN_PEER_MUTANT

}  // namespace capstan::net::mutants
