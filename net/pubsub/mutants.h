// Mutants of pub/sub. Each switch disables one rule, and tests/sim/pubsub_test.cc must detect its
// absence. The switches are variables only under CAPSTAN_MUTANTS.
#pragma once

namespace capstan::pubsub::mutants {

#ifdef CAPSTAN_MUTANTS
#define CAPSTAN_PUBSUB_MUTANT(name) inline bool name = false
#else
#define CAPSTAN_PUBSUB_MUTANT(name) inline constexpr bool name = false
#endif

CAPSTAN_PUBSUB_MUTANT(old_frame_accepted);    // a duplicated or overtaken frame is delivered
CAPSTAN_PUBSUB_MUTANT(lost_update_ignored);   // a lost update is not sent again
CAPSTAN_PUBSUB_MUTANT(no_probe);              // a lost acknowledgement is awaited forever
CAPSTAN_PUBSUB_MUTANT(new_link_not_told);     // a new link omits the existing subscriptions
CAPSTAN_PUBSUB_MUTANT(window_ignored);        // publishers never wait
CAPSTAN_PUBSUB_MUTANT(stalled_peer_awaited);  // publishers wait for a peer that does not answer

CAPSTAN_PUBSUB_MUTANT(older_setting_adopted);     // a lower value replaces a setting
CAPSTAN_PUBSUB_MUTANT(early_setting_not_shared);  // a setting from before the upgrade stays local

#undef CAPSTAN_PUBSUB_MUTANT

}  // namespace capstan::pubsub::mutants
