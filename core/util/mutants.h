// Planted bugs of this floor: see cp/raft/mutants.h and docs/testing.md. Compiled in only under
// CAPSTAN_MUTANTS; otherwise they are constants and cost nothing.
#pragma once

namespace capstan::mutants {

#ifdef CAPSTAN_MUTANTS
inline bool no_directory_sync = false;  // 30: a new segment's name may be lost with the power
inline bool rot_cut_as_torn = false;  // 31: a log that has rotted is cut as if a crash had torn it
inline bool sync_error_ignored = false;     // 33: what a failed sync has lost counts as durable
inline bool watch_splits_revision = false;  // 37: two events of one transaction in two messages
inline bool progress_early = false;         // 38: a progress message names what was not sent yet
inline bool deleted_store_is_new = false;   // a deleted AP store opens as an intact, empty one
inline bool retry_without_rewrite = false;  // a sync is retried without writing its groups again
inline bool gap_follows_unsynced = false;   // recovery does not sync the records before a new gap
inline bool timer_runs_in_transit = false;  // a transfer restarts although its bytes are arriving
inline bool message_size_fixed = false;     // a message is too large for a link that keeps breaking
#else
inline constexpr bool no_directory_sync = false;
inline constexpr bool rot_cut_as_torn = false;
inline constexpr bool sync_error_ignored = false;
inline constexpr bool watch_splits_revision = false;
inline constexpr bool progress_early = false;
inline constexpr bool deleted_store_is_new = false;
inline constexpr bool retry_without_rewrite = false;
inline constexpr bool gap_follows_unsynced = false;
inline constexpr bool timer_runs_in_transit = false;
inline constexpr bool message_size_fixed = false;
#endif

}  // namespace capstan::mutants
