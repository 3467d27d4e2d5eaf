// Injects the fault of one trial. A program can take milliseconds or minutes, so the partition
// follows the program's messages instead of a timeline. Loop thread only.
//
// The node of Condition::kKill is isolated for its last message if it acknowledges writes alone.
// That write is then certain to be missing on the other nodes.
//
// Invariants: at most one order to the nodes is outstanding. The proxy holds the messages while one
// is, so each message arrives before or after a change. A partition or a crash ends after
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
  TrialFaults(Cluster& cluster, ClientProxy& proxy, RequestRouter& router,
              const ProgramOptions& options, const Deployment& deployment, Trial trial);

  // Call each of these three every millisecond: before, while and after the program runs.
  bool begin();  // true: the program can start
  void advance();
  bool end();  // true: no fault remains
  // `number` counts the program's messages from 0.
  void on_message(std::uint64_t number);

  // The partition or the crash, on the cluster's clock. nullopt: there was none.
  const std::optional<FaultWindow>& window() const { return window_; }
  bool has_killed_node() const { return stage_ == Stage::kKilled; }
  const std::string& failure() const { return failure_; }

 private:
  enum class Stage : std::uint8_t { kPlanned, kActive, kKilled, kHealed };
  void inject();
  void kill();
  void heal(Micros pause);
  FaultSender::Done order(Stage next, Micros pause);

  Cluster& cluster_;
  ClientProxy& proxy_;
  RequestRouter& router_;
  const ProgramOptions& options_;
  const Deployment deployment_;
  const Trial trial_;
  std::uint64_t cut_message_ = UINT64_MAX, heal_message_ = UINT64_MAX;
  Stage stage_ = Stage::kPlanned;
  bool is_ordering_ = false, is_detected_ = false;
  Micros resume_at_ = 0;
  std::optional<Micros> kill_at_, heal_at_;
  PollGate poll_;
  std::optional<FaultWindow> window_;
  std::string failure_;
};

}  // namespace capstan::lab
