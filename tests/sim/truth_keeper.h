// Writes down what the store holds at each revision while it happens: a compaction may forget it
// before a schedule ends. The first node to come to a revision tells; that the others hold the same
// is judged against it.
#pragma once

#include <set>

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
  // The revisions that had a row in the history.
  const std::set<std::uint64_t>& logged() const { return logged_; }

 private:
  std::set<std::uint64_t> logged_;
  Truth truth_{{}, {}};  // revision 1 is empty
  std::vector<Changed> changed_{{}, {}};
};

}  // namespace capstan::sim
