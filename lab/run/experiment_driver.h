// Takes one cluster through an experiment, in virtual or real time:
//
//   start ─► initial data ─► replicate ─► elect ─► load and faults ─► converge ─► final reads
//
// Invariants: the phases only advance, and at most one poll is in flight.
#pragma once

#include <cstdint>
#include <deque>
#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "lab/run/fault_timeline.h"
#include "lab/run/fault_verifier.h"

namespace capstan::lab {

// The clients of an experiment. The driver calls each step every millisecond until it is true.
class ExperimentLoad {
 public:
  virtual ~ExperimentLoad() = default;

  virtual bool prepare() = 0;  // writes the initial data
  virtual void start(Micros origin, const FaultTimeline& faults) = 0;
  virtual bool advance(Micros now) = 0;  // sends the operations and awaits their replies
  // True: advance() judges convergence and failed nodes itself, and inspect() is not called.
  virtual bool observes_replicas() const { return false; }
  // True: the load has killed a node on purpose, and will restart it.
  virtual bool has_killed_node() const { return false; }
  virtual bool inspect() { return true; }  // reads the final state of the converged replicas

  struct Progress {
    std::uint64_t replies = 0;  // a step times out only while this does not change
    std::string last_refusal = {};
    std::optional<RunFailure> failure = {};
  };
  virtual Progress progress() const { return {}; }
};

class ExperimentDriver {
 public:
  // `nodes`, `load` and `plan` outlive the driver.
  ExperimentDriver(Nodes& nodes, ExperimentLoad& load, const PlanOptions& plan,
                   const std::vector<TimedFault>& faults);
  ExperimentDriver(const ExperimentDriver&) = delete;

  // Call every millisecond. The loads start together. Returns false when all have ended or one has
  // failed.
  static bool tick(std::deque<ExperimentDriver>& drivers);

  bool has_started() const { return phase_ >= Phase::kLoad; }
  const std::optional<RunFailure>& failure() const { return failure_; }
  const std::vector<FaultWindow>& faults() const { return timeline_.windows(); }
  // Why the run decides nothing although it has ended.
  std::vector<std::string> problems() const;
  bool has_uncontrolled_fault() const { return !trouble_.empty(); }

 private:
  enum class Phase : std::uint8_t {
    kStart,
    kPrepare,
    kReplicate,
    kElect,
    kReady,
    kLoad,
    kConverge,
    kInspect,
    kDone
  };

  void advance(Micros clock);
  void check_progress(Micros clock);
  void enter(Phase phase);
  // The callback of a poll, which enters `next` if the poll succeeded.
  std::function<void(bool)> then(Phase next);
  void poll();
  void ask_converged(const std::function<void(bool)>& done);

  Nodes& nodes_;
  ExperimentLoad& load_;
  const PlanOptions& plan_;
  Ask ask_;
  FaultTimeline timeline_;
  FaultVerifier verifier_;
  Phase phase_ = Phase::kStart;
  Micros origin_ = 0, last_progress_, next_poll_ = 0;
  std::uint64_t replies_ = 0;
  bool polling_ = false;
  std::string trouble_;
  std::optional<RunFailure> failure_;
};

}  // namespace capstan::lab
