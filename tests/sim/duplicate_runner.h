// Starts copies of the data directories of running members beside their originals.
//
// No member may accept a copy (assumption 6 of faults.h limits the members that it reaches). A copy
// that has reached a member for a few handshakes must be unready and refuse writes. The original
// must never take itself for the duplicate.
#pragma once

#include <cstdint>
#include <map>
#include <utility>

#include "tests/sim/cluster.h"

namespace capstan::sim {

class DuplicateRunner {
 public:
  explicit DuplicateRunner(Cluster& cluster) : cluster_(cluster) {}

  void start();
  void stop();

 private:
  // A member that is connected to both processes.
  struct Contact {
    std::pair<std::uint64_t, std::uint64_t> connections;
    Micros since;
  };

  void poll();
  void start_copy();
  void check();
  bool has_lasting_contact();

  Cluster& cluster_;
  int original_ = 0;
  Micros ends_at_ = 0;
  std::map<int, Contact> contacts_;
  bool stopped_ = false;
};

}  // namespace capstan::sim
