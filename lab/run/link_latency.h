// Round-trip times and the bandwidth between the nodes of a cluster. Each direction takes half of
// the round trip. Clients are always next to their node.
#pragma once

#include <algorithm>
#include <cstdint>
#include <numeric>
#include <string>
#include <tuple>
#include <utility>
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
  std::int64_t bits_per_second = 0;              // of each link in each direction; 0: no limit
  friend bool operator==(const LinkLatency&, const LinkLatency&) = default;

  std::string region_of(std::uint32_t node) const {
    return regions.empty() ? "" : regions[node % regions.size()];
  }
  Micros between(std::uint32_t a, std::uint32_t b) const {
    if (a == b) return 0;
    return regions.empty() ? rtt : matrix[a % regions.size()][b % regions.size()];
  }
  // All nodes by their distance from `home`, which is first. Region names decide a tie.
  std::vector<std::uint32_t> nearest_to(std::uint32_t home, std::uint32_t nodes) const {
    std::vector<std::uint32_t> order(nodes);
    std::iota(order.begin(), order.end(), 0U);
    std::ranges::sort(order, {}, [&](std::uint32_t node) {
      return std::tuple(node != home, between(home, node), region_of(node),
                        (node + nodes - home) % nodes);
    });
    return order;
  }
  // The leader that gives the lowest mean latency of a CP write. Region names decide a tie.
  std::uint32_t best_leader(std::uint32_t nodes) const {
    const auto cost = [&](std::uint32_t leader) {
      Micros sum = nodes * between(leader, nearest_to(leader, nodes)[nodes / 2]);
      for (std::uint32_t node = 0; node < nodes; ++node) sum += between(leader, node);
      return std::pair(sum, region_of(leader));
    };
    return std::ranges::min(nearest_to(0, nodes), {}, cost);
  }
  Micros longest() const {
    Micros most = rtt;
    for (const auto& row : matrix) most = std::max(most, std::ranges::max(row));
    return most;
  }
  bool is_simulated() const { return longest() > 0 || bits_per_second > 0; }
  Micros transfer_time(std::int64_t bytes) const {
    return bits_per_second == 0 ? 0 : 8 * bytes * 1000 / bits_per_second * kMillisecond;
  }
  // An election takes two round trips, so the default timeout is too short for slow links.
  Micros election_timeout() const {
    return std::max(kElectionTimeout, (3 * longest() + kTick - 1) / kTick * kTick);
  }
};

}  // namespace capstan::lab
