// The backup from which the founders of a simulated cluster are restored, as by restore-backup.
//
// The backup holds no key, so that the oracles can start from an empty history. Its Raft position
// and its AP state are those of another cluster.
#pragma once

#include <memory>
#include <string>
#include <vector>

#include "tests/sim/options.h"
#include "tests/sim/sim_node.h"

namespace capstan::sim {

class RestoreSource {
 public:
  // Call it before any node has changed its identity.
  RestoreSource(const Options& options, const Nodes& nodes);

  bool lists(MemberId member) const;
  // Replaces the data directory of a listed member that is down. Each call makes a new disk.
  void restore(SimNode& node, Rng& rng) const;

 private:
  const Options& options_;
  std::vector<Member> members_;
  std::string backup_;
};

}  // namespace capstan::sim
