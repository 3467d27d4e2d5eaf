// Clients that fill a large hash at one node, delete or rename it, and write to its name again.
//
// The removal is atomic through any fault, and its background work spares the later write.
#pragma once

#include <cstdint>
#include <deque>
#include <optional>
#include <string>
#include <vector>

#include "tests/sim/cluster.h"

namespace capstan::sim {

class LargeHashes {
 public:
  LargeHashes(Cluster& cluster, std::uint64_t seed) : cluster_(cluster), rng_(seed ^ 0x1a46e) {}

  // Runs in at most one of 25 schedules, because it is expensive.
  void start();
  // Call it when the members have converged.
  void verify(const std::vector<int>& members);

 private:
  enum Step : std::uint8_t { kFill, kRemove, kRewrite, kDone };
  struct Round {
    std::string key;
    int node = 0;
    std::int64_t fields = 0;
    bool renames = false;
    int step = kFill;  // the earlier ones are acknowledged, and the later ones were not sent
  };

  void begin_round();
  void advance(Round& round);
  std::optional<std::int64_t> length(int node, const std::string& key);
  static bool is_possible(const Round& round, std::int64_t at_key, std::int64_t at_target);

  Cluster& cluster_;
  Rng rng_;
  std::deque<Round> rounds_;
};

}  // namespace capstan::sim
