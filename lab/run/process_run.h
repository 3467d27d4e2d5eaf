// The environment of one run on real processes: an event loop, a scratch directory and, with
// --net=netns, the hosts. The first SIGINT or SIGTERM ends the run. The second one ends the
// process, and the kernel then ends its nodes.
#pragma once

#include <expected>
#include <functional>
#include <memory>
#include <string>

#include "lab/run/cluster.h"
#include "lab/run/run_record.h"
#include "net/io/uv_loop.h"

namespace capstan::lab {

class ProcessRun {
 public:
  // `plan` outlives the run.
  explicit ProcessRun(const PlanOptions& plan);

  // Creates the directories and the hosts.
  Status prepare();
  // Requires prepare(). The cluster must not outlive the run.
  ClusterOptions cluster_options(Mode mode) const;
  // Calls `tick` every millisecond until it returns false. Fails if a signal arrives first.
  Status drive(const std::function<bool()>& tick);
  // Runs the loop until `done` holds, also after the first signal.
  void wait_until(const std::function<bool()>& done);

  Status check_interrupt() const { return interrupted_ ? fail(ErrorCode::kBusy, "") : Status(); }
  net::Loop& loop() { return loop_; }
  std::unexpected<RunFailure> failure(const Status& status) const {
    return std::unexpected(RunFailure{interrupted_, status.error().context});
  }

 private:
  const PlanOptions& plan_;
  net::Loop loop_;
  bool interrupted_ = false;
  Micros interrupted_at_ = 0;
  std::unique_ptr<ScratchDirectory> directory_;
  std::unique_ptr<Hosts> hosts_;
};

}  // namespace capstan::lab
