// Derives liveness and readiness from the lifecycle and from every store of a node. assess() is the
// one source of /readyz, the metrics and the status.
//
// A node is ready if it can serve all keyspaces. There is one exception: in an AP cluster, the CP
// keyspaces need no quorum, because a load balancer must keep using the node during a partition.
#pragma once

#include <string>
#include <vector>

#include "net/service/handler.h"
#include "node/machine/machine.h"
#include "node/server/store_manager.h"

namespace capstan::node {

inline constexpr Micros kDiskStallUnready = 3 * kSecond;
inline constexpr Micros kDiskStallDead = 30 * kSecond;

class HealthMonitor {
 public:
  // Call this periodically. It logs changes of the clock alarm.
  void observe(const Machine& machine);
  bool clock_alarm() const { return !clock_problem_.empty(); }

  net::Health assess(const Machine& machine, const std::vector<StoreStatus>& stores) const;
  // The problems for a status report, except those that the default group reports itself.
  std::vector<std::string> problems(const Machine& machine,
                                    const std::vector<StoreStatus>& stores) const;

 private:
  std::string clock_problem_;
};

ReplicaState replica_state(const ReplicationGroup& group, const Lifecycle& lifecycle);

}  // namespace capstan::node
