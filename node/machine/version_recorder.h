// Stores the active cluster version in the identity file. The server and the simulator share it.
//
// The stored version keeps an older binary from opening the directory. It also selects the rules
// that a restarted node follows until it reaches a peer. A node with a full disk must still follow
// the cluster, so a failure does not stop the node.
//
// Invariants: the stored version never decreases. It equals the active version at most
// SaveRetry::kInterval after the disk has recovered.
#pragma once

#include <functional>

#include "core/storage/identity.h"
#include "core/util/time.h"
#include "node/machine/save_retry.h"

namespace capstan::node {

class VersionRecorder {
 public:
  // Call this at an activation and at least once per tick. `store` writes an Identity durably.
  void update(const Identity& stored, ClusterVersion active, Micros now,
              const std::function<Status(const Identity&)>& store);

 private:
  SaveRetry retry_{"cluster_version_not_stored"};
};

}  // namespace capstan::node
