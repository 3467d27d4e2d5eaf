// Writes down what the store holds at each revision while it happens: a compaction may forget it
// before a schedule ends. The first node to come to a revision tells; that the others hold the same
// is judged against it.
#pragma once

#include <map>
#include <set>
#include <string>
#include <utility>

#include "cp/engine/engine.h"
#include "tests/sim/history_check.h"

namespace capstan::sim {

class TruthKeeper {
 public:
  // After each turn of a node; what it has applied in it is still there.
  void turned(const cp::Engine& engine);
  const Truth& truth() const { return truth_; }
  // By name, also of elements of collections: the revision of the last change of what is there.
  using Changed = std::map<std::string, std::uint64_t>;
  const Changed& changed_at(std::uint64_t revision) const { return changed_[revision]; }
  // The revision and the name of each row that the history has had.
  using Row = std::pair<std::uint64_t, std::string>;
  const std::set<Row>& logged() const { return logged_; }

  // Whether a key in the range has had a change that only Redis clients preceded.
  bool has_redis_keys(const KeyRange& range) const;
  // Whether the sweep of that history has erased the row, when it has reached `released`.
  bool is_freed(const Row& row, std::uint64_t released) const;

 private:
  std::set<Row> logged_;
  std::map<std::string, std::map<std::uint64_t, bool>> freeing_;  // true for a delete
  Truth truth_{{}, {}};  // revision 1 is empty
  std::vector<Changed> changed_{{}, {}};
};

}  // namespace capstan::sim
