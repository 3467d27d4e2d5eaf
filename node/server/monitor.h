// Reports the condition of a node: health checks, /metrics, the status fields that the machine
// cannot know, and log lines about write outages and disk space. It changes nothing that it reads.
//
// An outage is logged when it ends and every 30 s until then, so a partition cannot flood the log.
// All times come from the machine's current turn.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>

#include "net/service/door_options.h"
#include "node/server/fault_injector.h"
#include "node/server/health_monitor.h"
#include "node/server/loop_stalls.h"
#include "node/server/peer_bridge.h"
#include "node/server/problem_monitor.h"
#include "node/server/request_metrics.h"

namespace capstan::node {

class Monitor {
 public:
  // These outlive the monitor's last call. `peers` must be open.
  struct Sources {
    const ServeConfig& config;
    const Machine& machine;
    const StoreManager& stores;
    const PeerBridge& peers;
    const FaultInjector& faults;
    const RequestMetrics& requests;
  };
  // `loop` outlives the monitor.
  Monitor(net::Loop& loop, Sources sources, Now started)
      : node_(sources), started_(started), stalls_(loop) {}

  // Call this after each tick of the machine. It tracks outages and leader changes.
  void tick();
  // Call this periodically. It checks the clocks, the links, the keyspaces and the disk space.
  void observe();

  net::Health health(bool for_status = false) const;
  const ProblemMonitor& problems() const { return problems_; }
  // Completes the status of one keyspace, or of the whole node if `keyspace` is 0.
  void complete_status(StatusResult& status, Epoch keyspace) const;
  std::string metrics_text(const net::DoorCounts& clients, std::size_t clients_max) const;

 private:
  // A period in which the node cannot commit writes.
  struct Outage {
    Micros since, logged_at;
    std::uint64_t failed_before;  // requests
  };

  Micros now() const { return node_.machine.now().monotonic; }
  void track_outage();
  void log_catch_up();

  Sources node_;
  Now started_;
  HealthMonitor health_;
  ProblemMonitor problems_;
  LoopStalls stalls_;
  std::optional<Outage> outage_;
  Micros past_outages_ = 0;  // their total duration
  bool was_ready_ = false;   // at least once since the start
  bool has_space_ = true;
  std::optional<Micros> catch_up_logged_at_;  // while a replication group is behind
  MemberId leader_;
  std::uint64_t leader_changes_ = 0;
};

}  // namespace capstan::node
