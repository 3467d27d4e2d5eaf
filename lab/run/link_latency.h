// Round-trip times between the nodes of a cluster. Each direction takes half of the round trip.
// Clients are always next to their node.
#pragma once

#include <algorithm>
#include <cstdint>
#include <string>
#include <vector>

#include "core/util/limits.h"
#include "core/util/time.h"

namespace capstan::lab {

// A CP write at a follower takes two round trips, and the server times it out after 1.5 s.
inline constexpr Micros kRttMax = 500 * kMillisecond;

struct LinkLatency {
  Micros rtt = 0;  // of every link; used if there are no regions
  // Nodes are dealt over the regions in turn: n1 is in the first, n2 in the second, and so on.
  std::vector<std::string> regions = {};
  std::vector<std::vector<Micros>> matrix = {};  // symmetric, indexed by region
  friend bool operator==(const LinkLatency&, const LinkLatency&) = default;

  std::string region_of(std::uint32_t node) const {
    return regions.empty() ? "" : regions[node % regions.size()];
  }
  Micros between(std::uint32_t a, std::uint32_t b) const {
    if (a == b) return 0;
    return regions.empty() ? rtt : matrix[a % regions.size()][b % regions.size()];
  }
  Micros longest() const {
    Micros most = rtt;
    for (const auto& row : matrix) most = std::max(most, std::ranges::max(row));
    return most;
  }
  // An election takes two round trips, so the default timeout is too short for slow links.
  Micros election_timeout() const {
    return std::max(kElectionTimeout, (3 * longest() + kTick - 1) / kTick * kTick);
  }
};

}  // namespace capstan::lab
