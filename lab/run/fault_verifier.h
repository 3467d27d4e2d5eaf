// Verifies that a run had the faults of its plan:
//
// - If the scenario names the role of a node, the planned leader leads until the first fault.
// - During a partition, pause or crash, the second side reports the first side as unreachable.
// - Each fault is in force before its heal is due.
//
// A fault that is too short for failure detection is neither confirmed nor reported.
// At most one poll is in flight for the leader, and one for each fault.
#pragma once

#include <string>
#include <vector>

#include "lab/run/fault_timeline.h"
#include "lab/run/poll_gate.h"

namespace capstan::lab {

class FaultVerifier {
 public:
  // The arguments outlive the verifier.
  FaultVerifier(Nodes& nodes, const PlanOptions& plan, const FaultTimeline& timeline)
      : nodes_(nodes), plan_(plan), timeline_(timeline), findings_(timeline.windows().size()) {}

  // Call about every millisecond during the load.
  void advance(Micros now);
  // Sentences that say how a fault differed from its plan.
  std::vector<std::string> deviations() const;

 private:
  struct Finding {
    bool confirmed = false;
    std::string objection = {};
    PollGate poll = {};
  };
  void observe(std::size_t window, Micros now);

  Nodes& nodes_;
  const PlanOptions& plan_;
  const FaultTimeline& timeline_;
  std::vector<Finding> findings_;  // by window
  PollGate leader_poll_;
  bool leads_ = true;
};

}  // namespace capstan::lab
