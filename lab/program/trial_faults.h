// Injects the fault of one trial. A program can take milliseconds or minutes, so the partition
// follows the program's messages instead of a timeline. Loop thread only.
//
// Invariants: at most one order to the nodes is outstanding. The proxy holds the messages while one
// is, so each message arrives before or after a change. A partition ends after
// ProgramOptions::partition at the latest, so that a program can wait for convergence.
#pragma once

#include <optional>
#include <string>

#include "lab/program/client_proxy.h"
#include "lab/program/trial.h"
#include "lab/run/cluster.h"
#include "lab/run/poll_gate.h"

namespace capstan::lab {

class TrialFaults {
 public:
  // The references outlive this object.
  TrialFaults(Cluster& cluster, ClientProxy& proxy, const ProgramOptions& options, Trial trial);

  // Call each of these three every millisecond: before, while and after the program runs.
  bool begin();  // true: the program can start
  void advance();
  bool end();  // true: no fault remains
  // `number` counts the program's messages from 0.
  void on_message(std::uint64_t number);

  // On the cluster's clock. nullopt: there was none.
  const std::optional<FaultWindow>& partition() const { return partition_; }
  const std::string& failure() const { return failure_; }

 private:
  enum class Stage : std::uint8_t { kPlanned, kActive, kHealed };
  void inject();
  void heal(Micros pause);
  FaultSender::Done order(Stage next, Micros pause);

  Cluster& cluster_;
  ClientProxy& proxy_;
  const ProgramOptions& options_;
  const Trial trial_;
  std::uint64_t cut_message_ = UINT64_MAX, heal_message_ = UINT64_MAX;
  Stage stage_ = Stage::kPlanned;
  bool is_ordering_ = false, is_detected_ = false;
  Micros resume_at_ = 0;
  std::optional<Micros> heal_at_;
  PollGate poll_;
  std::optional<FaultWindow> partition_;
  std::string failure_;
};

}  // namespace capstan::lab
