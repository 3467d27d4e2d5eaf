// Chooses the node for a request. A user is located at one node, its home. The users of one home
// share a connection pool, so they fail over together.
//
// Invariant: a user reaches every node that is returned, and always reaches its home.
#pragma once

#include <cstdint>
#include <vector>

#include "lab/run/fault_timeline.h"

namespace capstan::lab {

class AppRouting {
 public:
  AppRouting(const ClientPolicy& policy, std::uint32_t nodes) : policy_(policy), preferred_(nodes) {
    for (std::uint32_t home = 0; home < nodes; ++home) return_home(home);
  }
  // Call before the load. `faults` outlives this object, and may be null for pinned users.
  void follow(const FaultTimeline* faults) { faults_ = faults; }

  std::uint32_t first(std::uint32_t home, Rng& rng) const {
    if (policy_.routing != Routing::kBalanced) return reachable_from(home, preferred_[home]);
    auto node = static_cast<std::uint32_t>(rng.below(preferred_.size()));
    while (!reaches(home, node)) node = static_cast<std::uint32_t>(rng.below(preferred_.size()));
    return node;
  }
  // The first node from `node` on that the users at `home` reach.
  std::uint32_t reachable_from(std::uint32_t home, std::uint32_t node) const {
    const auto size = static_cast<std::uint32_t>(preferred_.size());
    while (!reaches(home, node % size)) ++node;
    return node % size;
  }
  // Returns the node to try next. With `moves_all`, the other users at `home` also avoid `node`.
  std::uint32_t fail_over(std::uint32_t home, std::uint32_t node, bool moves_all) {
    const std::uint32_t next = reachable_from(home, node + 1);
    if (moves_all && policy_.routing == Routing::kFailover && preferred_[home] == node)
      preferred_[home] = next;
    return next;
  }
  bool is_away(std::uint32_t home) const { return preferred_[home] != home; }
  void return_home(std::uint32_t home) { preferred_[home] = home; }

 private:
  bool reaches(std::uint32_t home, std::uint32_t node) const {
    if (home == node || policy_.routing == Routing::kPinned) return home == node;
    CAPSTAN_ASSERT(faults_ != nullptr);
    return policy_.reach == Reach::kAll || !faults_->separates(home, node);
  }

  ClientPolicy policy_;
  const FaultTimeline* faults_ = nullptr;
  std::vector<std::uint32_t> preferred_;  // by home
};

}  // namespace capstan::lab
