// Checks that a node of an AP cluster accepts every read and write of a default key.
//
// A request may fail only for a reason that a fault on the same node explains, and only if that
// fault affected the node while the request was open. A partition explains no failure.
#pragma once

#include "tests/sim/cluster.h"

namespace capstan::sim {

// Call it when the operation ends. It fails the run if no fault explains a failure.
void check_availability(Cluster& cluster, const Asked& asked);

}  // namespace capstan::sim
