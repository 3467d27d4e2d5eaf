// An operator who replaces the disks of all members in turn and watches only readiness, as a
// StatefulSet controller does when a node pool with local volumes is upgraded.
//
// The operator stops a member gracefully, empties its disk, starts it, waits for Machine::ready()
// and continues with the next member. No acknowledged write may be lost. If the stop violated
// assumption 5 of faults.h, the member restarts with its disk and is stopped again later.
#pragma once

#include <cstdint>
#include <map>

#include "tests/sim/cluster.h"

namespace capstan::sim {

class DiskReplacer {
 public:
  explicit DiskReplacer(Cluster& cluster) : cluster_(cluster) {}

  void start();
  // Call it after the faults have ended. It fails the run if a member never becomes ready.
  void finish();

 private:
  enum class Step : std::uint8_t { kChoosing, kStopping, kAwaitingReadiness };

  void poll();
  void choose();
  void stop_member();
  void drop_disturbed_peers();
  void stopped();
  bool has_joined(int peer) const;
  bool is_disturbed(int node) const;
  bool is_member() const;
  bool done() const { return node_ == cluster_.size(); }

  Cluster& cluster_;
  Step step_ = Step::kChoosing;
  int node_ = 0;
  MemberId member_;
  std::uint64_t life_ = 0;  // of the process that is being stopped
  Micros stopping_since_ = 0;
  Micros rebuild_time_ = 0;             // that a slow link adds to the latest replacement
  std::map<int, std::uint64_t> peers_;  // reachable throughout the stop, with their connections
  bool finishing_ = false;
};

}  // namespace capstan::sim
