// Remove-wins set: a removal or a clear wins over every concurrent addition.
//
// Additions, removal markers and clear markers are separate cells (crdt/cell.h). An addition
// deletes the removal marker of its element, which leaves a concurrent marker in place. An addition
// also records the IDs of the clear markers that it saw.
//
// Source  Bieniusa et al., "An Optimized Conflict-free Replicated Set", arXiv:1210.3368, 2012.
#pragma once

#include <cstddef>

#include "core/util/types.h"

namespace capstan::remove_wins {

// A list of clear IDs is their concatenation.
inline constexpr std::size_t kClearIdBytes = 8;

inline bool saw_clear(ByteView seen, ByteView clear) {
  for (std::size_t at = 0; at < seen.size(); at += kClearIdBytes) {
    if (seen.substr(at, kClearIdBytes) == clear) return true;
  }
  return false;
}

// An element is in the set if it has no removal marker and one of its additions survives.
inline bool addition_survives(ByteView seen, ByteView clears) {
  for (std::size_t at = 0; at < clears.size(); at += kClearIdBytes) {
    if (!saw_clear(seen, clears.substr(at, kClearIdBytes))) return false;
  }
  return true;
}

}  // namespace capstan::remove_wins
