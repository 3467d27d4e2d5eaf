// Chooses the incarnation in which a member recovers from a rollback or from a damaged log.
//
// A member on an old copy of its directory has forgotten its later incarnations. If it used one of
// their numbers again, a peer that knew the first would report another rollback after the recovery.
// The number therefore depends on the random nonce of the start. A number below a forgotten one is
// harmless: a peer that knows the higher one does not confirm the recovery.
#pragma once

#include <cstdint>

#include "core/util/types.h"

namespace capstan::cp {

// Returns at least `lowest`. The gap is small enough for a million recoveries of one disk.
Incarnation recovery_incarnation(Incarnation lowest, std::uint64_t start_nonce);

}  // namespace capstan::cp
