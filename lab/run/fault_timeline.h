// Injects and heals the faults of a workload at their planned times, one step after the other.
#pragma once

#include <string>
#include <vector>

#include "lab/run/nodes.h"
#include "lab/run/run_record.h"
#include "lab/run/workload.h"

namespace capstan::lab {

class FaultTimeline {
 public:
  // `faults` have passed check_faults(). `nodes` outlives the timeline.
  FaultTimeline(Nodes& nodes, const std::vector<TimedFault>& faults);

  // Call about every millisecond. `now` counts from `origin`, the start of the load.
  void advance(Micros origin, Micros now);
  enum class Stage : std::uint8_t { kPlanned, kOrdered, kActive, kHealed };
  Stage stage(std::size_t window) const { return stages_[window]; }
  // Whether the fault was confirmed only after its heal was due, which leaves nothing to measure.
  bool was_missed(std::size_t window) const;
  // Whether a network fault is now between two nodes.
  bool separates(std::uint32_t a, std::uint32_t b) const;
  bool finished() const { return next_ == steps_.size() && !busy_; }
  // True while Nodes::trouble() would report a node that was killed on purpose.
  bool node_is_killed() const { return killed_ > 0; }
  // One per fault: the planned times at first, the actual times once they have passed.
  const std::vector<FaultWindow>& windows() const { return windows_; }
  const std::string& failure() const { return failure_; }  // of the first step that failed

 private:
  struct Transition {
    Micros at = 0;
    std::size_t window = 0;
    bool injects = false;
    bool inner = false;  // of a flapping link: neither its start nor its end
  };
  void apply(const Transition& step, Micros origin, Micros now);

  Nodes& nodes_;
  std::vector<FaultWindow> windows_;
  std::vector<Stage> stages_;
  std::vector<Transition> steps_;
  std::size_t next_ = 0;
  bool busy_ = false;
  int killed_ = 0;
  std::string failure_;
};

}  // namespace capstan::lab
