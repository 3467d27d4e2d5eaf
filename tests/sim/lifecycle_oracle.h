// Checks the lifecycle of each node after each of its turns.
//
// The data loss alarm fires only after a fault that can destroy an acknowledged write. A node that
// knows of its removal begins to shut down after Lifecycle::kExitDelay. An AP node on a
// replaced disk is ready only if it holds the writes that were on all members before.
#pragma once

#include <cstdint>
#include <map>

#include "tests/sim/cluster.h"

namespace capstan::sim {

class LifecycleOracle {
 public:
  explicit LifecycleOracle(Cluster& cluster) : cluster_(cluster) {}

  void turned(int node);

 private:
  struct Removal {
    std::uint64_t life = 0;
    Micros since = 0;
    int late_turns = 0;
  };
  struct Replica {
    Micros turned_at = 0;
    VersionVector owed;
  };

  void check_filled(const SimNode& node);

  Cluster& cluster_;
  VersionVector stable_;  // the writes that every member has stored at some time
  std::map<int, Replica> replicas_;
  std::map<int, Removal> removals_;
};

}  // namespace capstan::sim
