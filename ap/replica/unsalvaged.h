// The writes that refill_rows() leaves in a corrupted backend, because every member had them.
//
// If all members have lost them since, the corrupted files hold the only copies. A node therefore
// keeps its file until the rebuilt replica covers this vector.
#pragma once

#include "core/storage/base.h"
#include "crdt/version_vector.h"

namespace capstan::ap {

// Empty if this backend replaced none.
Result<VersionVector> unsalvaged_writes(const Base& base);

}  // namespace capstan::ap
