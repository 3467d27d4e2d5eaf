// Runs a Lua workload: sends the requests of its tasks, and resumes them with the replies.
#pragma once

#include <memory>

#include "lab/run/app_client.h"

namespace capstan::lab {

// The arguments outlive the result. An error in the script aborts the client.
std::unique_ptr<DeclaredApplication> script_application(const Workload& workload,
                                                        const PlanOptions& plan, AppClient& client,
                                                        WorkloadRun& run);

}  // namespace capstan::lab
