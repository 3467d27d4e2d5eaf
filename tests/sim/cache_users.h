// Clients that write several times its quota into a keyspace that evicts, while it switches mode.
//
//   - No write is refused for lack of space, unless a disk is full or an alarm is raised.
//   - After the faults, every member is within the quota.
//   - The size that a member reports is that of its keys, and each key has its whole value.
//
// tests/sim/keyspace_users.h checks that the members agree, and that no other keyspace loses a key.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "tests/sim/open_requests.h"

namespace capstan::sim {

class CacheUsers {
 public:
  explicit CacheUsers(Cluster& cluster)
      : cluster_(cluster), rng_(named_stream(cluster.world.seed(), "cache users")) {}

  // Runs until the faults end.
  void start();
  bool idle() const { return requests_.empty(); }
  void verify(const std::vector<int>& members);

 private:
  void step();
  void change_keyspace(int node, const KeyspaceRule* rule);
  void use_key(int node, const KeyspaceRule& rule);
  // The first contradiction on this node, or "".
  std::string problem_on(int node);

  Cluster& cluster_;
  Rng rng_;
  OpenRequests requests_{cluster_};
  std::uint64_t keys_ = 0;
};

}  // namespace capstan::sim
