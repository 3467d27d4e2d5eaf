// The nodes that Sentinel discovery offers to Redis clients, as one node sees them.
#pragma once

#include <algorithm>
#include <string>
#include <tuple>
#include <vector>

#include "core/util/host_port.h"
#include "core/util/types.h"

namespace capstan::net {

struct Topology {
  struct Node {
    MemberId id;
    std::string name;
    HostPort address;  // advertised to clients
    bool self = false, connected = false, ready = false, leader = false;
  };
  std::string service;
  std::vector<Node> nodes;

  // A ready node, or null. Nodes with the same view choose the same one. The Raft leader is
  // preferred, because it needs the fewest round trips.
  const Node* primary() const {
    const auto best = std::ranges::min_element(
        nodes, {}, [](const Node& node) { return std::tuple(!node.ready, !node.leader, node.id); });
    return best != nodes.end() && best->ready ? &*best : nullptr;
  }
};

}  // namespace capstan::net
