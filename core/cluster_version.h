// The cluster version selects the replicated commands, peer messages and file formats in use.
//
// A node can read every version up to kNewest. It writes a format only after the cluster has
// activated the version that introduced it. The active version never decreases.
#pragma once

#include <cstdint>

namespace capstan {

enum class ClusterVersion : std::uint8_t {
  k1 = 1,  // Capstan 0.1.0, which does not negotiate
  k2 = 2,
  kNewest = k2,
};

}  // namespace capstan
