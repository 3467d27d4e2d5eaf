// The operator's answer to members that have become two clusters after losing their disks.
//
// The manual keeps two such clusters separate if they have no common history, and each has run with
// all members, or the later one has an address that the earlier one has never had
// (docs/combined-faults.md). The operator keeps the larger cluster, and rebuilds the other members.
// Any other refusal between members remains a failure of the run.
#pragma once

#include "tests/sim/cluster.h"

namespace capstan::sim {

// Returns whether it has replaced a disk.
bool rebuild_separate_members(Cluster& cluster);

}  // namespace capstan::sim
