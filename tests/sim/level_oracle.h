// Checks reads against the guarantees of the consistency levels (docs/levels.md).
//
// Each write adds a number of its own, or deletes one. Each read returns all numbers. A read must
// reflect a write that was acknowledged before the read began:
//
//   linearizable, all   always
//   quorum              if the write had at least that level
//   bounded             if the write is older than the bound
//   session             if the session has made or read the write
//   local               if the write had the level `all`
//
// A failed write never appears. A local AP write is excused by the loss of its node's disk, and any
// other write by the loss of a majority. An exclusion from a mode switch counts as such a loss.
#pragma once

#include <cstddef>
#include <deque>
#include <map>
#include <optional>
#include <set>
#include <string>

#include "tests/sim/cluster.h"

namespace capstan::sim {

class LevelOracle {
 public:
  using Numbers = std::set<std::size_t>;
  struct Read {
    int node = 0;
    Micros start = 0, max_age = 0;
    Numbers session = {};
  };

  explicit LevelOracle(Cluster& cluster) : cluster_(cluster) {}

  // Returns the number of the write.
  std::size_t begin_write(int node, std::optional<std::size_t> deletes = {});
  void end_write(std::size_t number, const Reply& reply);
  void end_read(const Read& read, const Reply& reply, const Numbers& found);
  void turned(int node);
  // The latest addition that a majority has confirmed and that no delete has targeted.
  std::optional<std::size_t> deletable() const;
  // Some losses become known only later, for example with the reply to a removal.
  void finish();

 private:
  struct Write {
    int node;
    Micros start;
    bool on_new_disk;
    std::optional<std::size_t> deletes;
    bool is_targeted = false, failed = false, was_read = false;
    std::optional<Micros> acknowledged = {};
    ConsistencyLevel level = {};
    Epoch epoch = {};
    int replicas = 0;
  };
  enum class Excuse : std::uint8_t { kNone, kIfDisksWereLost, kGiven };

  bool must_reflect(const Read& read, const Reply& reply, std::size_t number) const;
  Excuse excuse(const Write& write, const Reply& read) const;

  Cluster& cluster_;
  std::deque<Write> writes_;
  std::map<int, Epoch> excluded_from_;  // by node: the latest AP epoch that was to end without it
  std::string unless_disks_were_lost_;
};

}  // namespace capstan::sim
