// The revisions at which keys without history disappeared, for WATCH. It takes 0.6 MB at most.
//
// The XXH3-64 of a key selects one of 2,048 buckets, which holds its last 16 keys:
//
//   "meta": "cp/removed/", v bucket   u64 revision of the last evicted entry, then for each entry,
//                                     oldest first: u64 hash, u64 revision
//
// The rows are replicated state, and need cluster version 4.
//
// Invariant: the last removal of a key is at its entry's revision, or not after the evicted one.
#pragma once

#include "core/storage/table.h"
#include "core/util/types.h"

namespace capstan::cp {

// `revision` must not fall between calls.
void record_removal(Table& table, ByteView key, Revision revision);
// An upper bound, which is exact while the key has an entry.
Revision last_removal(const Table& table, ByteView key);

}  // namespace capstan::cp
