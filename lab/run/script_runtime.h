// The typed interface of script_runtime.lua, which runs a workload script. It does no I/O: a task
// stops at each request, and resumes with the replies. An error names the file and the line.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "lab/run/lua_sandbox.h"
#include "lab/run/workload_record.h"

namespace capstan::lab {

// Where a task has stopped.
struct ScriptStep {
  std::vector<std::vector<std::string>> commands = {};  // one transaction; empty: it has returned
  bool for_update = false, declined = false;
  std::uint32_t node = 0;            // for the set-up and the invariants
  std::optional<Micros> sleep = {};  // in place of commands
};

class ScriptRuntime {
 public:
  struct Context {
    std::uint64_t seed = 0;
    std::uint32_t nodes = 3;
    Deployment deployment = {};
  };

  ScriptRuntime();
  // Call this first. Returns the script's settings as the TOML table `workload`.
  Result<std::string> load(const std::string& source, const std::string& path,
                           const Context& context);

  Result<ScriptStep> start_setup() { return step("start_setup", {}); }
  Result<ScriptStep> start_invariants() { return step("start_invariants", {}); }
  Result<std::vector<OperationType>> types();
  // The magnitudes of the numbers in the variables that the operations and invariants can read.
  std::vector<std::int64_t> variable_values();
  // The seeded type of an arrival. Arrivals count from 1.
  Result<std::uint32_t> choose(std::uint64_t arrival);
  struct Input {
    std::uint32_t type = 0;
    std::uint64_t arrival = 0;                 // seeds its draws
    const std::vector<Draw>* draws = nullptr;  // of a chosen operation
  };
  Result<ScriptStep> start(const ExecutedOperation& op, const Input& input, Micros now);
  // `op` is null for the set-up and the invariants. A DataError is raised in the script.
  Result<ScriptStep> resume(const ExecutedOperation* op, const LuaValue& replies, Micros now);
  // Call this after each step of a chosen operation.
  void add_lines(ExecutedLines& lines) { lua_.take_lines(lines.ran, lines.code); }
  // Sets the draws and the true fields of a chosen operation.
  Status finish(ExecutedOperation& op);
  // Call this when the invariants have returned.
  Status add_invariants(WorkloadRun& run);

 private:
  Result<ScriptStep> step(const char* function, const LuaList& arguments);

  LuaSandbox lua_;
};

}  // namespace capstan::lab
