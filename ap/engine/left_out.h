// What one copy of a group had alone, told where the others are no more: their keyspace returned to
// the log while this copy was away. The log keeps outlines of their cells (node/machine/orphans.h).
//
//     others  counter  n1: 5   n3: 2 ──► outline ──┐
//     ours    counter  n1: 3   n3: 6 ──────────────┴──► 4 were added here, and nobody else had them
//
// An outline grows by what is told of it, so nothing is told twice, by whomever.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "ap/replica/cell.h"
#include "core/api/keyspace.h"

namespace capstan::ap {

// A cell without its values. As siblings it has registers that were told although a later one
// stands.
std::string outline_of(const Cell& cell);

// The version of an outline. It is 0 in all other cases.
inline constexpr std::uint64_t kOutlineExpired = 1;  // a tentative expiry hides the row
inline constexpr std::uint64_t kOutlineRenewed = 2;  // an excluded member has reported it since

// Whether `name` is the expiry row of a client's key, and not an internal marker.
bool is_key_expiry(ByteView name);

// Is there anything in it that a copy with this vector had not seen?
bool is_beyond(const Cell& cell, const VersionVector& cut);

// In the version vector of an orphan report, this marks the actors of the reporting node. The
// report has all their increments, and none of another actor that the cutover does not name.
inline constexpr Sequence kAllReported{std::uint64_t{1} << 55};

struct Beyond {
  std::vector<Orphan> orphans;  // without member and name
  bool outdone = false;         // the first of them: the others wrote later
  std::string outline;          // of both together; empty: as it was
  // Did the others have the row? nullopt: this copy cannot tell any more.
  std::optional<bool> was_there;
};
// `cut`: of the others. Without an outline they had no number there, and no register
// that this copy lacks.
Beyond beyond(const Cell& ours, const std::optional<std::string>& outline,
              const VersionVector& cut);

}  // namespace capstan::ap
