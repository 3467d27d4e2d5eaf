// Chooses the node for a request. A user is located at one node, its home. The users of one home
// share a connection pool, so they fail over together.
//
// Invariant: a user reaches every node that is returned, and always reaches its home.
#pragma once

#include <algorithm>
#include <cstdint>
#include <functional>
#include <utility>
#include <vector>

#include "lab/run/workload.h"

namespace capstan::lab {

class AppRouting {
 public:
  // Whether a network fault is now between two nodes.
  using Separation = std::function<bool(std::uint32_t, std::uint32_t)>;

  AppRouting(const ClientPolicy& policy, const PlanOptions& plan)
      : policy_(policy), preferred_(plan.nodes) {
    for (std::uint32_t home = 0; home < plan.nodes; ++home) {
      return_home(home);
      nearest_.push_back(plan.links.nearest_to(home, plan.nodes));
    }
  }
  // Call before the load. `separates` may be null for pinned users.
  void follow(Separation separates) { separates_ = std::move(separates); }

  std::uint32_t first(std::uint32_t home, Rng& rng) const {
    if (policy_.routing != Routing::kBalanced) return reachable_from(home, preferred_[home]);
    auto node = static_cast<std::uint32_t>(rng.below(preferred_.size()));
    while (!reaches(home, node)) node = static_cast<std::uint32_t>(rng.below(preferred_.size()));
    return node;
  }
  // The first node from `node` on, by distance, that the users at `home` reach.
  std::uint32_t reachable_from(std::uint32_t home, std::uint32_t node) const {
    while (!reaches(home, node)) node = next_after(home, node);
    return node;
  }
  // Returns the node to try next. With `moves_all`, the other users at `home` also avoid `node`.
  std::uint32_t fail_over(std::uint32_t home, std::uint32_t node, bool moves_all) {
    const std::uint32_t next = reachable_from(home, next_after(home, node));
    if (moves_all && policy_.routing == Routing::kFailover && preferred_[home] == node)
      preferred_[home] = next;
    return next;
  }
  bool is_away(std::uint32_t home) const { return preferred_[home] != home; }
  void return_home(std::uint32_t home) { preferred_[home] = home; }

 private:
  std::uint32_t next_after(std::uint32_t home, std::uint32_t node) const {
    const std::vector<std::uint32_t>& order = nearest_[home];
    return node == order.back() ? home : *(std::ranges::find(order, node) + 1);
  }
  bool reaches(std::uint32_t home, std::uint32_t node) const {
    if (home == node || policy_.routing == Routing::kPinned) return home == node;
    CAPSTAN_ASSERT(separates_ != nullptr);
    return policy_.reach == Reach::kAll || !separates_(home, node);
  }

  ClientPolicy policy_;
  Separation separates_;
  std::vector<std::vector<std::uint32_t>> nearest_;  // by home
  std::vector<std::uint32_t> preferred_;             // by home
};

}  // namespace capstan::lab
