// Prints each change of the stored AP keys and rows of a node, for `sim --keys`.
//
//     1204.775 ms  n2/1 session  {4427.1:0<9} ttl 4427.1:9 at 1350 holds 4427.1:7<9 | =ann 4427.1:8
//
// A dot is NODE.INCARNATION:SEQUENCE, and a span is NODE.INCARNATION:AFTER<LAST. The trace only
// reads, and only between two jobs, so it does not change the schedule.
#pragma once

#include <map>
#include <optional>
#include <string>
#include <utility>

#include "tests/sim/sim_node.h"

namespace capstan::sim {

class DataTrace {
 public:
  // The names that contain `part` are traced in all later schedules.
  static void select(std::string part) { selected() = std::move(part); }

  void turned(SimNode& node, Micros now);

 private:
  using Texts = std::map<std::string, std::string>;  // by store and name

  static std::optional<std::string>& selected();

  std::map<int, Texts> printed_;  // by node
};

}  // namespace capstan::sim
