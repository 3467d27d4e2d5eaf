// Runs the reads of one batch (core/api/command_batch.h) on a CP engine.
//
// A linearizable read must have succeeded on this member that began after the batch had arrived.
// The applied state then holds every write that was acknowledged before that arrival, so the batch
// needs no read round of its own (cp/engine/read_queue.h).
//
// Invariants: a command runs only if ReadExecutor would run it at once. Nothing else uses the
// engine while the object exists.
#pragma once

#include "core/api/command_batch.h"
#include "cp/engine/engine.h"

namespace capstan::cp {

class BatchReads {
 public:
  // The caller has checked the commands against `users` and the rule of `epoch`.
  BatchReads(Engine& engine, const Auth& users, Epoch epoch);

  // As in ap/engine/batch_run.h. A write is declined.
  BatchEffect run(const BorrowedCommand& command, const DataRequest& data, CommandBatch& results);
  Reply reply() const;

 private:
  bool may_read(ByteView key);

  Engine::State& state_;
  const Epoch epoch_;
  const bool available_;
  RequestBody get_ = RangeRequest();  // of the current command's key
};

}  // namespace capstan::cp
