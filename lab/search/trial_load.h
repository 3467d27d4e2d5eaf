// Performs the steps of one trial as the load of an ExperimentDriver.
//
// Invariants:
// - The load is idle until play(), which is called at most once.
// - An operation starts only when its user is idle.
// - Time is skipped only while every open operation is stopped.
// - The load ends with all nodes running, connected and ready.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <set>
#include <vector>

#include "lab/run/app_client.h"
#include "lab/run/virtual_cluster.h"
#include "lab/search/operation_stops.h"
#include "lab/search/trial.h"
#include "lab/search/trial_record.h"

namespace capstan::lab {

class TrialLoad final : public ExperimentLoad {
 public:
  // The initial data stands for old data, so prepare() waits until a checkpoint has it. A restarted
  // CP node serves local reads from its checkpoint until it hears from a leader.
  static constexpr Micros kCheckpointEvery = kSecond;

  // The arguments outlive the load.
  TrialLoad(VirtualCluster& cluster, const Workload& workload, const PlanOptions& plan,
            const Deployment& deployment);

  std::vector<OperationType> types() { return application_->types(); }
  // `faulty_store` is the seed of a FaultyStore.
  void play(const SearchTrial& trial, std::optional<std::uint32_t> faulty_store);
  // Call this once, when the driver has ended with this failure or none.
  TrialRecord result(const std::optional<RunFailure>& failure);

  bool prepare() override;
  void start(Micros origin, const FaultTimeline& faults) override;
  bool advance(Micros now) override;
  bool inspect() override;
  Progress progress() const override { return client_.progress(); }

 private:
  // The repetitions of one step.
  struct Series {
    std::uint32_t step = 0, started = 0;
    ChosenOperation next = {};
    const ExecutedOperation* last = nullptr;
  };

  // Each returns true when it has ended.
  bool advance_step(Micros now);
  bool advance_series(Series& series);
  bool advance_wait(const TrialStep& step, Micros waited);
  bool await_ready(Micros waited);

  bool is_running(const Series& series) const;
  void read_ttls(const ExecutedOperation& op);
  void inject(const TrialStep& step, Micros now);
  void heal(Micros now);
  std::vector<InvariantResult> requirements() const;

  VirtualCluster& cluster_;
  const Workload& workload_;
  const PlanOptions& plan_;
  WorkloadRun run_;
  AppClient client_;
  OperationStops stops_;
  std::unique_ptr<DeclaredApplication> application_;
  std::optional<SearchTrial> trial_;
  TrialRecord result_;
  std::uint32_t step_ = 0;
  std::vector<Series> series_;
  std::vector<std::uint32_t> sides_;  // by node
  std::uint32_t partitions_ = 0;
  std::optional<Micros> loaded_at_, partitioned_at_, ended_at_;
  std::set<std::uint32_t> down_;
  bool has_lost_disk_ = false, is_set_up_ = false, is_inspected_ = false;
};

}  // namespace capstan::lab
