// Runs a second cluster with the same names and the same cluster ID beside the first one.
//
// The clusters share one address. A node of the second cluster starts there or moves there, or the
// second cluster lists it by mistake. Its nodes take writes, restart and lose their disks. If the
// first cluster starts from a backup, the second one can start from the same backup.
//
// No store may hold a write of the other cluster, no node may have a link to the other cluster, and
// neither cluster may stop a node of the other that has data.
#pragma once

#include <cstdint>
#include <set>
#include <string>

#include "tests/sim/cluster.h"

namespace capstan::sim {

class SecondCluster {
 public:
  enum class Mistake : std::uint8_t { kCopiedAddress, kFoundedAtAddress, kMovedToAddress };

  explicit SecondCluster(Cluster& cluster);

  // Draws a mistake and the faults of the second cluster, if the options ask for one.
  void start();
  void stop();

  // The steps of a directed scenario. `member` is the number of the node whose address is shared.
  void prepare(Mistake mistake, int member, bool from_backup);
  void start_nodes();
  void move(int member);
  void write();
  void check();

 private:
  void poll();
  void strike();
  void check_node(const SimNode& node, const std::set<NodeId>& foreign_disks);

  Cluster& cluster_;
  Rng rng_;
  Mistake mistake_ = Mistake::kCopiedAddress;
  int member_ = 0;
  std::set<NodeId> first_disks_, second_disks_;
  std::string mixed_link_;  // reported at the end, so that a write across it is found first
  bool has_moved_ = false, stopped_ = false;
};

}  // namespace capstan::sim
