// Tracks what Redis clients need to fail over: the primary, and a lasting loss of the quorum.
//
// Invariant: each change of the primary is announced on +switch-master before a discovery command
// reports it.
#pragma once

#include <functional>
#include <optional>
#include <string>
#include <utility>

#include "net/pubsub/broker.h"
#include "net/service/topology.h"
#include "node/machine/machine.h"

namespace capstan::node {

class FailoverMonitor {
 public:
  // The references outlive the monitor's last call. `is_ready` is the result of /readyz.
  FailoverMonitor(const Machine& machine, pubsub::Broker& broker, std::string service,
                  std::function<bool()> is_ready)
      : machine_(machine),
        broker_(broker),
        service_(std::move(service)),
        is_ready_(std::move(is_ready)) {}

  // Call this ten times a second.
  void tick();
  net::Topology refresh();
  // Whether the Raft quorum has been missing for longer than an election takes.
  bool has_lost_quorum() const;
  bool accepts_writes() const { return machine_.can_commit() && !is_witness(); }

 private:
  bool is_witness() const;
  bool lacks_quorum() const;

  const Machine& machine_;
  pubsub::Broker& broker_;
  const std::string service_;
  const std::function<bool()> is_ready_;
  std::string primary_;  // "HOST PORT", as last announced
  std::optional<Micros> no_quorum_since_;
};

}  // namespace capstan::node
