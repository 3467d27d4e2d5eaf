#include "tests/sim/separate_clusters.h"

#include <algorithm>
#include <vector>

namespace capstan::sim {
namespace {

bool has_foreign_address(const node::LifecycleRecord& later, const node::LifecycleRecord& earlier) {
  const auto is_known = [&](node::AddressKey address) {
    return std::ranges::count(earlier.roster.addresses, address) > 0;
  };
  return earlier.founding->precedes(*later.founding) &&
         !std::ranges::all_of(later.roster.addresses, is_known);
}

bool are_separate(const node::LifecycleRecord& a, const node::LifecycleRecord& b) {
  if (!a.founding || !b.founding) return false;
  const bool share_disk =
      std::ranges::find_first_of(a.roster.disks, b.roster.disks) != a.roster.disks.end();
  if (share_disk || (!a.founding->is_restored() && a.founding->is_related(*b.founding))) {
    return false;
  }
  return (a.roster.complete && b.roster.complete) || has_foreign_address(a, b) ||
         has_foreign_address(b, a);
}

}  // namespace

bool rebuild_separate_members(Cluster& cluster) {
  if (!cluster.faults->disks_were_lost()) return false;
  std::vector<SimNode*> running;
  for (const auto& member : cluster.nodes) {
    if (member->running()) running.push_back(member.get());
  }
  std::vector<SimNode*> fewest;
  for (const SimNode* kept : running) {
    std::vector<SimNode*> strangers = running;
    std::erase_if(strangers, [&](const SimNode* other) {
      return !are_separate(kept->machine()->lifecycle().record(),
                           other->machine()->lifecycle().record());
    });
    if (!strangers.empty() && (fewest.empty() || strangers.size() < fewest.size())) {
      fewest = strangers;
    }
  }
  for (SimNode* stranger : fewest) {
    stranger->crash(false);
    cluster.faults->replace_disk(stranger->number());
    stranger->start();
  }
  return !fewest.empty();
}

}  // namespace capstan::sim
