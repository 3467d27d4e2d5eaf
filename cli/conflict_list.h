// Collects the conflict log of a cluster: that of each AP keyspace and the archive, from all
// members.
#pragma once

#include <cstdint>
#include <map>
#include <string>

#include "cli/cli.h"

namespace capstan::node {

struct ConflictList {
  // By the ID of the losing write, which has an entry for each row that it has lost. Two AP
  // keyspaces can use the same ID. An archived ID that is not unique gets the prefix "EPOCH/".
  std::multimap<std::string, Conflict> entries;
  std::uint64_t dropped = 0,
                evicted = 0;  // entries without their values, and entries that are gone
  // Both replicas of a pair have accepted a conditional write. Each pair is listed once.
  std::vector<ConditionConflict> conditions = {};
};

// Obeys --keyspace, and says which members have not answered.
OrExit<ConflictList> read_conflicts(Cli& cli);

// The key's PEXPIRETIME: -1 without a TTL, and -2 if the key is absent.
OrExit<std::int64_t> read_deadline(Cli& cli, const std::string& key);

}  // namespace capstan::node
