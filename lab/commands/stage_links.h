// Keeps the latencies and the bandwidth limit of a demo cluster in force. A restart removes them
// from a node, and a heal removes the latencies, so it polls the nodes. Loop thread only.
//
// Invariant: it never replaces a setting from `lab delay` or `lab bandwidth`.
#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "lab/run/cluster.h"
#include "net/io/uv_timer.h"

namespace capstan::lab {

class StageLinks {
 public:
  StageLinks(net::Loop& loop, const Cluster& cluster, const ClusterOptions& options);

  // Call it when the nodes have their ports.
  void start();

 private:
  void poll(std::uint32_t node);
  void restore(std::uint32_t node, const std::vector<net::LabFault>& active);
  void post(std::uint32_t node, net::LabCommand command, net::HttpCallback done);

  const Cluster& cluster_;
  const LinkLatency links_;
  const std::string lab_token_;
  std::unique_ptr<net::HttpClient> http_;
  net::Timer timer_;
};

}  // namespace capstan::lab
