// The built-in workload of `capstan compare`: the operations of plan_load() on one value type.
//
// Invariants:
// - Each operation is sent once, to its own node, so the history shows what each node answers.
// - Each operation is one entry of the history, and the history has no other entries.
// - A register uses only the plain get, put and delete, which etcd also serves.
#pragma once

#include <memory>

#include "lab/run/app_client.h"

namespace capstan::lab {

inline constexpr ClientPolicy kSyntheticClient{.routing = Routing::kPinned,
                                               .timeout = kClientPatience};

inline Workload synthetic_workload(const PlanOptions& plan) {
  return {.faults = planned_faults(plan), .client = kSyntheticClient, .synthetic = true};
}

// `client` has the policy kSyntheticClient. The arguments outlive the application.
std::unique_ptr<Application> synthetic_application(const PlanOptions& plan, AppClient& client,
                                                   WorkloadRun& run);

}  // namespace capstan::lab
