// Sends transactions that write several keys and then exceed a request limit, during the faults.
// None may be acknowledged, and no node may ever show one of their writes.
#pragma once

#include <cstdint>

#include "tests/sim/cluster.h"

namespace capstan::sim {

// The limits of the even-numbered nodes. The other nodes have the defaults.
inline constexpr RequestLimits kSimRequestLimits{1 << 20, 256 << 10, 128 << 10};

class OversizedWriter {
 public:
  OversizedWriter(Cluster& cluster, std::uint64_t seed) : cluster_(cluster), rng_(seed) {}

  // Runs until the faults end, in a quarter of the schedules.
  void start();

 private:
  void step();
  void write(SimNode& node);
  void read(SimNode& node);

  Cluster& cluster_;
  Rng rng_;
};

}  // namespace capstan::sim
