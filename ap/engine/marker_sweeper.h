// Removes the markers of remove-wins sets (datatypes/data_removals.h) from a replica that stores
// keys.
//
// Once a marker is stable, every addition that it defeats is here. Those are removed and listed as
// conflicts. The marker goes after their garbage, because a replica could otherwise get its removal
// first and show an addition again.
#pragma once

#include <string>

#include "ap/replica/replica.h"

namespace capstan::ap {

class MarkerSweeper {
 public:
  explicit MarkerSweeper(Replica& replica) : replica_(replica) {}

  // Does a bounded part of a pass over all markers.
  void advance();

 private:
  // Returns whether no addition that the marker defeats is stored.
  bool discard_defeated(const std::string& marker, const Dot& write, std::size_t& left);

  Replica& replica_;
  std::string next_;  // the row of a marker; empty at the start of a pass
};

}  // namespace capstan::ap
