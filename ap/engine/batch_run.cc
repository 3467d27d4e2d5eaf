#include "ap/engine/batch_run.h"

#include <utility>

#include "ap/engine/engine_state.h"
#include "ap/engine/mutants.h"
#include "datatypes/data_command.h"

namespace capstan::ap {

BatchRun::BatchRun(Engine& engine, const Caller& caller, ConsistencyLevel read)
    : state_(*engine.state_),
      available_(state_.jobs.idle() && !state_.held.holds_connection_of(caller) &&
                 (!state_.replica.is_publishing() || mutants::batch_during_sync) &&
                 !state_.replica.key_store().has_rows() &&
                 (read <= ConsistencyLevel::kLocal ||
                  !state_.replica.row_expiry().pending().awaits_contents) &&
                 state_.access.knows_users() && !state_.access.refusal(false)) {}

// Only the quota depends on the writes of the batch.
bool BatchRun::may_write() {
  if (!writable_) writable_ = state_.fenced.empty() && state_.admit_write(PutRequest()).lets_run();
  return *writable_ && !state_.checkpointer.over_quota();
}

BatchEffect BatchRun::run(const BorrowedCommand& command, const DataRequest& data,
                          CommandBatch& results) {
  if (!available_) return BatchEffect::kDeclined;
  Requests& requests = state_.requests;
  bool ran = false;
  switch (command.kind) {
    case BorrowedCommand::Kind::kGet:
      ran = requests.try_get(command.key(), results);
      break;
    case BorrowedCommand::Kind::kPut:
      ran = may_write() && requests.try_put(command.key(), command.args[2], done_);
      if (ran) results.put_result();
      break;
    case BorrowedCommand::Kind::kData:
      ran = (command.data->kind == DataCommand::Kind::kReads || may_write()) &&
            requests.try_command(*command.data, data, done_, results);
      break;
  }
  for (const Want& want : done_.wants) state_.shares.want(want);
  done_.wants.clear();
  if (!std::exchange(done_.wrote, false))
    return ran ? BatchEffect::kUnchanged : BatchEffect::kDeclined;
  CAPSTAN_ASSERT(ran);
  last_write_ = done_.last;
  return BatchEffect::kWrote;
}

Reply BatchRun::reply() const {
  Reply reply;
  state_.finish_reply(reply);
  return reply;
}

void BatchRun::commit(Answer answer) {
  CAPSTAN_ASSERT(last_write_);
  PendingReply pending{reply(), std::exchange(last_write_, {}), std::move(answer)};
  if (mutants::batch_answered_early) return state_.answer_write(pending);
  state_.wal.park(std::move(pending));
}

}  // namespace capstan::ap
