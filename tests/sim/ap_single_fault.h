// Checks guarantees that hold when only one node is faulty, on a cluster that has healed and
// converged. The random faults before can strike any number of nodes.
#pragma once

#include <vector>

#include "tests/sim/cluster.h"

namespace capstan::sim {

// One clock is wrong by up to a day, across random restarts and a partition. No data may expire
// early, no HLC may run ahead, and a later write on a correct node must win. Requires correct
// clocks so far.
void check_wrong_clock(Cluster& cluster, const std::vector<int>& members);

// One disk hangs. The node must answer its clients, stop applying replication and catch up later.
void check_hung_disk(Cluster& cluster, const std::vector<int>& members);

}  // namespace capstan::sim
