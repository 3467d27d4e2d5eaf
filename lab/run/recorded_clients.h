// The client of the synthetic workload, for a caller that chooses and times the operations itself.
// It serves registers and counters.
#pragma once

#include <memory>

#include "lab/run/workload_synthetic.h"

namespace capstan::lab {

class RecordedClients {
 public:
  // `nodes` outlives the clients. The recorded times count from `origin`.
  RecordedClients(Nodes& nodes, Micros origin)
      : plan_{.nodes = nodes.size()}, client_(nodes, kSyntheticClient, plan_, run_) {
    client_.start(origin, nullptr);
  }
  RecordedClients(const RecordedClients&) = delete;

  void begin(const PlannedOperation& planned) { application_->begin(planned); }
  std::size_t open() const { return client_.open(); }
  // Removes and returns the history. Nothing may be open.
  History take() { return client_.recorder().take(); }

 private:
  PlanOptions plan_;
  WorkloadRun run_;
  AppClient client_;
  std::unique_ptr<Application> application_ = synthetic_application(plan_, client_, run_);
};

inline std::unique_ptr<RecordedClients> Nodes::clients(Micros origin) {
  return std::make_unique<RecordedClients>(*this, origin);
}

}  // namespace capstan::lab
