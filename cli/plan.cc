#include "cli/plan.h"

#include <algorithm>
#include <vector>

#include "node/config/terminal.h"

namespace capstan::node {
namespace {

class Plan {
 public:
  Plan(const StatusResult& status, const net::Cut& cut) : status_(status), cut_(cut) {}

  std::string consistent() const;
  std::string available() const;

 private:
  using Names = std::vector<std::string>;

  bool linked(const std::string& a, const std::string& b) const {
    return std::ranges::none_of(cut_.drops, [&](const net::DirectedDrop& drop) {
      return (drop.from == a && drop.to == b) || (drop.from == b && drop.to == a);
    });
  }
  // Voters that it would have, itself counted.
  int votes_for(const PeerStatus& node) const {
    return static_cast<int>(std::ranges::count_if(status_.peers, [&](const PeerStatus& other) {
      return !other.learner && linked(node.name, other.name);
    }));
  }
  // Who would lead: the present leader if it can, else whoever reaches most.
  const PeerStatus* leader() const {
    const PeerStatus* best = nullptr;
    for (const PeerStatus& node : status_.peers) {
      if (node.learner || node.witness || votes_for(node) < status_.quorum) continue;
      if (node.name == status_.leader_name) return &node;
      if (best == nullptr || votes_for(node) > votes_for(*best)) best = &node;
    }
    return best;
  }

  const StatusResult& status_;
  const net::Cut& cut_;
};

std::string Plan::consistent() const {
  const std::string needed =
      std::to_string(status_.quorum) + " of " + std::to_string(status_.voters) + " voters";
  const PeerStatus* leads = leader();
  if (leads == nullptr) {
    return "Every node would refuse writes and linearizable reads: none could reach " + needed +
           ".\n";
  }
  Names serving, refusing;
  for (const PeerStatus& node : status_.peers)
    (linked(node.name, leads->name) ? serving : refusing).push_back(node.name);
  std::string out = listed(serving) + " would remain available: " + needed + " form a quorum.\n";
  if (leads->name != status_.leader_name && !status_.leader_name.empty()) {
    out += "They would first elect a leader to replace " + status_.leader_name +
           "; writes in flight would have the outcome \"unknown\".\n";
  }
  if (!refusing.empty()) {
    out += listed(refusing) + " would refuse writes and linearizable reads. " +
           (refusing.size() == 1 ? "It" : "They") + " would still serve reads with --stale.\n";
  }
  return out;
}

std::string Plan::available() const {
  std::string out = "Every node would accept writes.\n";
  for (const PeerStatus& node : status_.peers) {
    Names unseen;
    for (const PeerStatus& other : status_.peers) {
      // Whom a third hears, it hears through that.
      const bool around = std::ranges::any_of(status_.peers, [&](const PeerStatus& third) {
        return linked(node.name, third.name) && linked(third.name, other.name);
      });
      if (!around) unseen.push_back(other.name);
    }
    if (!unseen.empty())
      out += node.name + " would not receive writes from " + listed(unseen) + ".\n";
  }
  return out +
         "If both sides write the same key, the last writer wins after the heal, and capstan "
         "conflicts lists the lost write. CRDT counters, sets and flags merge.\n";
}

}  // namespace

std::string plan_text(const StatusResult& status, const net::Cut& cut) {
  const Plan plan(status, cut);
  std::string out = status.mode == Mode::kCp ? plan.consistent() : plan.available();
  for (const std::string& note : cut.notes) out += "note: " + note + '\n';
  return out;
}

}  // namespace capstan::node
