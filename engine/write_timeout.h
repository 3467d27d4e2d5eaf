// A value of Request::timeout that only the node itself can set.
#pragma once

#include "core/util/time.h"

namespace capstan {

// A CP write that would time out as `unknown` waits until the Raft log decides it, and is not
// proposed again. A snapshot or a shutdown still makes it `unknown`.
inline constexpr Micros kUntilDecided = -1;

}  // namespace capstan
