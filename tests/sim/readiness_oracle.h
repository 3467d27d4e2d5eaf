// Checks after each turn that a ready node is useful (docs/lifecycle.md).
//
//   backlog    A node that has started, or has had no link for a second, is ready only if it holds
//              the writes that a peer had when the two connected.
//   progress   Without faults, the wait for a backlog ends. A slow link adds the time of its bytes.
//   steady     A node that stays connected to a majority does not wait for a backlog.
//   level      At the default level `quorum` or `all`, a node without a majority is unready.
//
// The oracle observes the links and the stores, and never the state of node/lifecycle/backlog.h. It
// counts majorities itself, so it checks only the progress once the membership has changed.
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <set>

#include "tests/sim/cluster.h"

namespace capstan::sim {

class ReadinessOracle {
 public:
  explicit ReadinessOracle(Cluster& cluster) : cluster_(cluster) {}

  void turned(int node);

 private:
  using Links = std::map<int, std::uint64_t>;  // the connection to each peer that holds data
  struct Debt {
    Micros since = 0;
    std::uint64_t peer_life = 0, connection = 0;
    std::map<GroupId, VersionVector> writes = {};
  };
  // One life of a node.
  struct Process {
    std::uint64_t life = 0;
    bool has_served = false;
    Micros turned_at = 0, linked_at = 0, majority_at = 0;
    std::optional<Micros> serves_since = {}, steady_since = {}, waits_since = {};
    std::size_t groups = 0;
    Links links = {};
    std::set<int> met = {};  // the peers that it has had a link to
    std::map<int, Debt> debts = {};
  };

  int data_members() const;
  bool has_first_members(const SimNode& node) const;
  bool is_steady(const Process& process) const;
  Links links_of(const SimNode& node) const;
  void note_debt(Process& process, int peer, std::uint64_t connection);
  void check_backlog(const SimNode& node, Process& process);
  void check_progress(const SimNode& node, Process& process, bool waits);
  void check_level(const SimNode& node, const Process& process);

  Cluster& cluster_;
  std::map<int, Process> processes_;
};

}  // namespace capstan::sim
