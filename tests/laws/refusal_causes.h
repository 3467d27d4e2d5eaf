// The ways in which tests/laws/refusal_test.cc makes a node refuse requests.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "core/api/reply.h"
#include "tests/laws/clients.h"
#include "tests/sim/quiet_cluster.h"

namespace capstan::laws {

// Three nodes. The node `asked` gets the requests, and is never the leader.
struct Stage {
  Stage(Mode mode, bool with_witness);

  node::Machine& machine(int node) { return *world.cluster.node(node).machine(); }
  // Runs `task` in a turn of the node `asked`.
  void post(sim::Node::Task task) { world.cluster.node(asked).post(std::move(task)); }

  const Mode mode;
  sim::QuietCluster world;
  int asked = 2, peer = 0;
  ClientOptions client;
};

struct RefusalCause {
  enum class Requests : std::uint8_t {
    kSamples,         // each form
    kMalformed,       // each form with one wrong argument, or a target of the wrong type
    kAdministration,  // users, roles, members and the like
  };

  std::string name;
  std::optional<Mode> mode;     // nullopt: both
  std::vector<Reason> reasons;  // each must occur in one of the modes
  std::function<void(Stage&)> arrange = [](Stage& /*stage*/) {};
  // The node is partitioned. Otherwise it lacks only the AP writes of its peers.
  bool isolates = false;
  bool with_witness = false;
  Requests requests = Requests::kSamples;
  bool is_slow = false;  // the cause or the refusal takes seconds
};
std::vector<RefusalCause> refusal_causes();
Commands administration_requests(Stage& stage);

// Why no cause has this reason. It is empty if one must have it, and nullopt for no Reason.
std::optional<std::string> exemption_of(Reason reason);

}  // namespace capstan::laws
