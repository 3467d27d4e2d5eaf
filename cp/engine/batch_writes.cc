#include "cp/engine/batch_writes.h"

#include <optional>
#include <utility>
#include <variant>

#include "cp/engine/engine_state.h"
#include "cp/raft/mutants.h"
#include "datatypes/data_command.h"
#include "engine/request_cost.h"

namespace capstan::cp {

BatchWrites::BatchWrites(Engine& engine, const Auth& users, const Caller& caller,
                         bool follows_write)
    : state_(*engine.state_),
      who_(state_.access.authenticate(caller)),
      available_(is_available(users)),
      follows_write_(follows_write) {}

// A leader that lacks space refuses a proposal as a whole, so deletes must then travel alone.
bool BatchWrites::is_available(const Auth& users) const {
  const Engine::State& s = state_;
  return s.config.cluster_version() >= ClusterVersion::k5 && who_.has_value() &&
         s.ctx.task.idle() && !s.halted && !s.verifier.damaged() && !s.check_member() &&
         s.machine.mvcc().clock().absolute() && s.access.users().revision() == users.revision() &&
         s.access.users().enabled() == users.enabled() &&
         !s.machine.alarms().any(AlarmType::kNoSpace) && !s.space.any_full() &&
         !s.space.write_refusal(true) && !s.quorum.unavailable() && s.proposals.has_room();
}

BatchEffect BatchWrites::run(const BorrowedCommand& command, const DataRequest& data,
                             CommandBatch& results) {
  const bool is_put = command.kind == BorrowedCommand::Kind::kPut;
  const bool writes =
      is_put || (command.data != nullptr && command.data->kind != DataCommand::Kind::kReads);
  if (!available_ || !writes || writes_.size() == kBatchWritesMax) return BatchEffect::kDeclined;
  const std::uint64_t cost =
      is_put ? worst_case_put_cost(command.key(), command.args[2], false) : worst_case_cost(data);
  if (cost_ + cost > Proposals::kEntryCostMax) return BatchEffect::kDeclined;
  cost_ += cost;
  if (state_.machine.mvcc().moments().any()) {
    std::get<RangeRequest>(named_).range.key = command.key();
    state_.delete_expired_keys_of(named_);
  }
  is_put ? writes_.add_put(command.key(), command.args[2]) : writes_.add(data);
  results.defer_result();
  return BatchEffect::kWrote;
}

void BatchWrites::commit(ProposalAnswer answer) {
  CAPSTAN_ASSERT(writes_.size() > 0);
  if (follows_write_ && !Mutants::on(Mutant::kBatchOvertakes)) state_.proposals.keep_order();
  state_.proposals.add_batch(writes_.batch(), *who_, cost_, std::move(answer));
  writes_ = {};
}

}  // namespace capstan::cp
