// The flags with which `capstan compare` runs on a deployed cluster.
#pragma once

#include <optional>
#include <string_view>

#include "lab/run/deployed_cluster.h"
#include "lab/run/workload.h"
#include "node/config/options.h"

namespace capstan::lab {

// Only the flag counts. CAPSTAN_ENDPOINTS is meant for the client commands, and must not direct an
// experiment at a cluster that is in use.
inline bool has_endpoints(const node::Parsed& flags) {
  return flags.source("endpoints") == node::Source::kFlag;
}
// Whether `name` is --endpoints or a flag that requires it.
bool is_endpoint_flag(std::string_view name);

// Empty without --endpoints.
node::Checked<DeployedOptions> deployed_options(const node::Parsed& flags);
// Refuses the links and faults that this cluster cannot be given.
std::optional<node::UsageError> check_deployable(const DeployedOptions& options,
                                                 const Workload& workload, const PlanOptions& plan);

}  // namespace capstan::lab
