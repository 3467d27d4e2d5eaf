// Runs an experiment on a cluster that is in use.
//
// Invariants:
// - Every request names the epoch of the temporary keyspace. The nodes therefore refuse other keys,
//   and requests that arrive after its removal.
// - Each fault is healed and the keyspace is removed, also after a failure or the first signal.
//   Otherwise the error names the commands that finish the removal.
#pragma once

#include <functional>
#include <string>
#include <vector>

#include "core/util/password.h"
#include "lab/run/nodes.h"

namespace capstan::lab {

class ProcessRun;

struct DeployedOptions {
  std::vector<NodeAddress> endpoints = {};  // n1, n2 and so on
  std::string user = {};
  Password password = {};
  bool lab = false;  // the nodes inject the faults
  std::string lab_token = {};
  std::string fault_command = {}, heal_command = {};
};

// Calls its argument every millisecond until that returns false.
using TickLoop = std::function<Status(const std::function<bool()>&)>;
using ClusterUser = std::function<Status(Nodes&, const TickLoop&)>;

// Calls `use` once with the nodes of a new keyspace. `use` must call its loop once.
Status with_temporary_keyspace(ProcessRun& run, const DeployedOptions& options, Mode mode,
                               const ClusterUser& use);

}  // namespace capstan::lab
