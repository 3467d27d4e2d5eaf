// Clients that increment floats at any AP node, during the faults. All members must end with the
// same bytes. A sum of quarters must include every acknowledged increment, and none twice.
#pragma once

#include <array>
#include <cstddef>
#include <optional>
#include <string>
#include <vector>

#include "tests/sim/cluster.h"

namespace capstan::sim {

class FloatCounters {
 public:
  explicit FloatCounters(Cluster& cluster) : cluster_(cluster), rng_(cluster.world.seed() * 31) {}

  // Runs until the faults end, in a quarter of the schedules.
  void start();
  // Call it when the members have converged.
  void verify(const std::vector<int>& members);

 private:
  struct Increment {
    int node;
    Micros asked;
    double by;
  };
  struct Sum {
    std::vector<Increment> acknowledged;
    double unknown = 0;
  };

  void step();
  std::optional<double> read(int node, std::size_t counter);

  Cluster& cluster_;
  Rng rng_;
  std::array<Sum, 3> sums_;
  int submitted_ = 0, unanswered_ = 0;
};

}  // namespace capstan::sim
