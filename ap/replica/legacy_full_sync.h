// Before cluster version 4, a full sync lists no deleted keys. Its receiver then discards every
// write of a retired actor that is older than the sender's GC horizon (ap/replica/stale_writes.h).
// The side with the later horizon therefore pulls those writes before it serves a full sync.
#pragma once

#include <algorithm>

#include "ap/replica/stability.h"

namespace capstan::ap {

// It cannot hold in both directions once heartbeats have arrived.
inline bool must_pull_first(const Stability& stability, const VersionVector& ours, MemberId peer,
                            const VersionVector& theirs) {
  const auto is_missing = [&](const VersionVector::Entry& entry) {
    return stability.is_retired(entry.first) && !ours.covers({entry.first, entry.second});
  };
  return stability.forgotten_by(peer) < stability.forgotten() &&
         !theirs.covers(stability.trimmed()) && std::ranges::any_of(theirs.entries(), is_missing);
}

}  // namespace capstan::ap
