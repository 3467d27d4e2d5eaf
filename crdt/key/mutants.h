// Mutants of an AP key. Each switch disables one rule, and tests/planted/key_test.cc must detect
// its absence. The switches are variables only under CAPSTAN_MUTANTS.
#pragma once

namespace capstan::key_mutants {

#ifdef CAPSTAN_MUTANTS
#define CAPSTAN_KEY_MUTANT(name) inline bool name = false
#else
#define CAPSTAN_KEY_MUTANT(name) inline constexpr bool name = false
#endif

// Renewals
CAPSTAN_KEY_MUTANT(renewal_holds_nothing);
CAPSTAN_KEY_MUTANT(renewal_holds_expired);
CAPSTAN_KEY_MUTANT(renewal_beats_delete);
CAPSTAN_KEY_MUTANT(ttl_fits_any_string);
CAPSTAN_KEY_MUTANT(edit_omits_ttl);
CAPSTAN_KEY_MUTANT(empty_key_keeps_ttl);
// Expiry
CAPSTAN_KEY_MUTANT(read_waits_for_expiry);
CAPSTAN_KEY_MUTANT(merge_before_own_expiry);
CAPSTAN_KEY_MUTANT(expiry_covers_both_sides);
CAPSTAN_KEY_MUTANT(late_ttl_ignored);
CAPSTAN_KEY_MUTANT(late_message_expires);
CAPSTAN_KEY_MUTANT(expiry_restarts_slot);
CAPSTAN_KEY_MUTANT(expired_value_unlisted);
CAPSTAN_KEY_MUTANT(unlisted_write_counts_expired);
// Wrong clocks
CAPSTAN_KEY_MUTANT(unverified_clock_trusted);
CAPSTAN_KEY_MUTANT(early_expiry_stays);
CAPSTAN_KEY_MUTANT(unverified_expiry_frees);
CAPSTAN_KEY_MUTANT(overwritten_string_unlisted);
// Parts of a large key
CAPSTAN_KEY_MUTANT(part_forgets_head);
CAPSTAN_KEY_MUTANT(part_drops_totals);
// Freed values and garbage collection
CAPSTAN_KEY_MUTANT(freeing_drops_tag);
CAPSTAN_KEY_MUTANT(freed_value_not_fetched);
CAPSTAN_KEY_MUTANT(total_not_fetched);
CAPSTAN_KEY_MUTANT(staged_totals_dropped);
CAPSTAN_KEY_MUTANT(senders_totals_dropped);
CAPSTAN_KEY_MUTANT(reserved_total_assumed);
CAPSTAN_KEY_MUTANT(staged_values_freed);
CAPSTAN_KEY_MUTANT(repair_unsent);
CAPSTAN_KEY_MUTANT(unstable_state_collected);
CAPSTAN_KEY_MUTANT(restored_write_collected);
CAPSTAN_KEY_MUTANT(snapshot_totals_dropped);
CAPSTAN_KEY_MUTANT(expiry_collected_directly);
CAPSTAN_KEY_MUTANT(collected_slot_returns);

#undef CAPSTAN_KEY_MUTANT

}  // namespace capstan::key_mutants
