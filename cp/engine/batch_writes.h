// Proposes the writes of one batch (core/api/command_batch.h) as one command of the log
// (cp/state/write_batch.h). It checks the state of the engine once.
//
// Invariants: a command joins the proposal only if Engine::submit() would propose it at once, and
// the proposal costs no more than an entry may. Nothing else uses the engine while the object
// exists. If a command has joined, commit() follows.
#pragma once

#include <cstdint>

#include "core/api/command_batch.h"
#include "core/util/check.h"
#include "cp/engine/engine.h"
#include "cp/state/write_batch.h"
#include "engine/token.h"

namespace capstan::cp {

class BatchWrites {
 public:
  // The caller checks the commands against `users`.
  BatchWrites(Engine& engine, const Auth& users, const Caller& caller, bool follows_write);
  ~BatchWrites() { CAPSTAN_ASSERT(writes_.size() == 0); }
  BatchWrites(const BatchWrites&) = delete;
  BatchWrites& operator=(const BatchWrites&) = delete;

  // As in ap/engine/batch_run.h, but the result is deferred. A read is declined.
  BatchEffect run(const BorrowedCommand& command, const DataRequest& data, CommandBatch& results);
  void commit(ProposalAnswer answer);

 private:
  bool is_available(const Auth& users) const;

  Engine::State& state_;
  const Who who_;
  const bool available_, follows_write_;
  WriteBatchBuilder writes_;
  std::uint64_t cost_ = 0;
  RequestBody named_ = RangeRequest();  // holds the key of the current command
};

}  // namespace capstan::cp
