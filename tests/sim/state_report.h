// Describes the nodes of a failed schedule: their lifecycle, keyspace rules and replication groups.
#pragma once

#include <string>

#include "tests/sim/sim_node.h"

namespace capstan::sim {

// Changes no state, so a schedule has the same trace with and without it.
std::string state_report(const Nodes& nodes);

}  // namespace capstan::sim
