// Operational events for a Raft group, after all faults have healed: a wrong clock on the leader, a
// restart of the whole cluster, and a start from an old copy of a data directory. No deadline may
// move, no key may expire early, no committed write may be lost, and no write ID may repeat.
//
// An old copy is not among the random faults, because a rollback is safe only if a peer detects it.
#pragma once

#include <map>
#include <set>
#include <string>
#include <vector>

#include "tests/sim/cluster.h"

namespace capstan::sim {

class RestartCheck {
 public:
  // `members`: those with data. An AP cluster gets a new CP keyspace for the check.
  RestartCheck(Cluster& cluster, std::vector<int> members)
      : cluster_(cluster), members_(std::move(members)) {}

  void run();

 private:
  bool create_keyspace();
  bool finish_upgrade();
  void skew_leader();
  void restart_all();
  void restore_copy();

  void write_key(int node);
  void check_keys(const std::string& event);
  std::int64_t deadline(int node, const std::string& key);
  Reply ask(int node, const RequestBody& body);
  Reply ask_until_ok(int node, const RequestBody& body);
  bool all_ready();
  void crash(const std::vector<int>& nodes);
  void start(const std::vector<int>& nodes);

  Cluster& cluster_;
  std::vector<int> members_;
  std::map<std::string, std::int64_t> deadlines_;
  std::set<WriteId> write_ids_;
};

}  // namespace capstan::sim
