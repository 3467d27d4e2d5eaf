// Describes the nodes of a failed schedule: their lifecycle, keyspace rules and replication groups.
#pragma once

#include <string>

#include "tests/sim/sim_node.h"

namespace capstan::sim {

// Changes no state, so a schedule has the same trace with and without it.
std::string state_report(const Nodes& nodes);

// Prints the request now, and its reply when `answer` is called. The trace hash does not change.
Answer traced(const World& world, const std::string& node, const Request& request, Answer answer);

}  // namespace capstan::sim
