// Finds the key prefixes of an application, and those that must share a keyspace.
//
// Invariant: the groups are disjoint, and together they hold every prefix that was added.
#pragma once

#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "lab/run/workload_record.h"

namespace capstan::lab {

// Up to the first '/' or ':' inclusive, or up to the first digit. It can be empty.
std::string key_prefix(std::string_view key);

std::vector<KeyAccess> key_accesses(const ExecutedOperation& op, const History& history);

class KeyPrefixes {
 public:
  using Group = std::set<std::string>;

  // The accesses of one operation.
  void add(const std::vector<KeyAccess>& accesses, bool sends_eval);
  void add(const KeyPrefixes& other);

  // A script stays in one keyspace. In AP mode, so do transactions and the order of the writes of
  // an operation. With `needs_causal_order`, all prefixes that are both read and written share one.
  std::vector<Group> groups(Mode mode, bool needs_causal_order) const;

 private:
  std::set<Group> of_operations_, of_scripts_;
  Group read_, written_;
};

}  // namespace capstan::lab
