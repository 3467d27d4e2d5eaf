// The start of a node, which the server and the simulator both run in this order:
//
//   1. prepare_start()       runs plan_start() until it has a plan
//   2. open_data_dir()       with store_options()
//   3. machine_config()      from which the driver builds its Machine
//   4. complete_bootstrap()  and later follow_bootstrap(); the driver stores the record
#pragma once

#include <functional>
#include <string>

#include "node/machine/machine.h"
#include "node/startup/start_plan.h"

namespace capstan::node {

// Blocks until it has an answer or gives up.
using AskCluster = std::function<StartAnswer(const StartQuestion&, const ServeConfig& flags)>;
// Changes the directory only to finish a mode conversion. A StartRefusal has the code kIo.
Result<StartPlan> prepare_start(FileSystem& files, ServeConfig flags, const AskCluster& ask);

DataDirOptions store_options(const ServeConfig& config);
// `node` is the identity of the default store.
DataDirOptions keyspace_store_options(const ServeConfig& config, const Identity& node, GroupId id);
std::string keyspace_store_path(const std::string& data_dir, GroupId id);
std::string keyspace_receipt_path(const std::string& data_dir, GroupId id);

// Sets the node's identity, members, versions and state files. `files` outlives the result.
MachineConfig machine_config(FileSystem& files, const StartPlan& plan, const Identity& identity);

// Completes `plan.bootstrap`, and returns false if there is no record to store. A restored
// directory, or one from release 0.1.0, has none. It needs either a stored membership or the flags
// of its first start; otherwise this is kMismatch.
Result<bool> complete_bootstrap(StartPlan& plan, const Identity& identity, const Machine& machine);
// Updates `plan.bootstrap`, and clears `plan.bootstrap_is_stored` if it has changed.
void follow_bootstrap(StartPlan& plan, const Machine& machine);

}  // namespace capstan::node
