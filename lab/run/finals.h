// What every node holds when a run is over.
#pragma once

#include <functional>
#include <vector>

#include "lab/check/convergence.h"
#include "lab/run/nodes.h"

namespace capstan::lab {

struct Finals {
  std::vector<FinalState> nodes{};
  std::vector<Conflict> conflicts{};  // AP: the conflict logs of all nodes, one after the other
  bool whole = true;                  // every node has answered
};

// Asks for dumps, statuses, books and conflict logs. Both must live until `done` is called.
void ask_finals(Nodes& nodes, RecordedClients& clients, std::function<void(Finals)> done);

}  // namespace capstan::lab
