// Runs the commands of one batch (core/api/command_batch.h) on an AP engine. It checks the state of
// the engine once, and all writes of the batch share one pending reply.
//
// Invariants: a command runs only if Engine::submit() would run it at once, and it needs no job.
// Nothing else uses the engine while the object exists. If a command wrote, commit() follows.
#pragma once

#include <optional>

#include "ap/engine/engine.h"
#include "ap/engine/executed.h"
#include "core/api/command_batch.h"
#include "core/util/check.h"

namespace capstan::ap {

class BatchRun {
 public:
  BatchRun(Engine& engine, const Caller& caller, ConsistencyLevel read);
  ~BatchRun() { CAPSTAN_ASSERT(!last_write_); }
  BatchRun(const BatchRun&) = delete;
  BatchRun& operator=(const BatchRun&) = delete;

  // The command has passed CommandCheck, which has filled `data`. Unless the command is declined,
  // `results` gets its result.
  BatchEffect run(const BorrowedCommand& command, const DataRequest& data, CommandBatch& results);

  // The reply for the commands that did not write.
  Reply reply() const;
  // Calls `answer` when the writes are durable, or their outcome is unknown.
  void commit(Answer answer);

 private:
  bool may_write();

  Engine::State& state_;
  const bool available_;
  std::optional<bool> writable_;
  Executed done_;
  Dot last_write_;
};

}  // namespace capstan::ap
