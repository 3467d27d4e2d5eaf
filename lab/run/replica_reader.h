// Reads the whole state of each node. These requests are not recorded in any history.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "lab/check/convergence.h"
#include "lab/run/nodes.h"

namespace capstan::lab {

struct Finals {
  std::vector<FinalState> nodes = {};
  std::vector<Conflict> conflicts = {};  // AP: the conflict logs of all nodes, one after the other
  bool whole = true;                     // every node has answered
};

class ReplicaReader {
 public:
  // All keys hold values of `type`. `nodes` outlives the reader and its callbacks.
  ReplicaReader(Nodes& nodes, ValueType type) : nodes_(nodes), ask_(nodes.asker()), type_(type) {}

  // A range request reads the plain types. For the other types, a dump covers only the added keys.
  void add_key(const std::string& key) { keys_.insert(key); }
  // `local` reads the node's own state, whatever its default level. The dump is null if the node
  // refused or did not answer.
  void dump(std::uint32_t node, bool local, std::function<void(std::unique_ptr<Dump>)> done);
  // Reads the dumps, statuses, write ledgers and conflict logs of all nodes.
  void finals(std::function<void(Finals)> done);

 private:
  void dump_by_commands(std::uint32_t node, bool local,
                        std::function<void(std::unique_ptr<Dump>)> done);

  Nodes& nodes_;
  Ask ask_;
  ValueType type_;
  std::set<std::string> keys_;
};

}  // namespace capstan::lab
