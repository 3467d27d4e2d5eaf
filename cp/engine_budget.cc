// Request budgets on this node: the limits of each command, and the work of one iteration.
#include "core/request_cost.h"
#include "cp/engine_state.h"

namespace capstan::cp {

std::optional<RequestLimits> Engine::State::limits_to_log(const Request& request) const {
  const bool has_budget = std::holds_alternative<TxnRequest>(request.body) ||
                          std::holds_alternative<DeleteRangeRequest>(request.body);
  if (!has_budget || config.cluster_version() < ClusterVersion::k2) return std::nullopt;
  return request.caller.node_itself ? RequestLimits() : config.request_limits;
}

// No member can refuse a logged command that has no limits, so it runs on the local state first.
std::optional<Refusal> Engine::State::refuse_before_log(const Write& write) {
  if (installing || is_surely_within(write.cost, config.request_limits)) return std::nullopt;
  return machine.try_within(write.command, config.request_limits);
}

Engine::State::WorkDone Engine::State::work_done() const {
  return {table.work(), table.bytes(), reply_bytes_built};
}

bool Engine::State::must_yield(const WorkDone& since) const {
  constexpr std::uint64_t kShare = 4;
  const RequestLimits& limits = config.request_limits;
  return table.work() > since.read + limits.read_bytes / kShare ||
         table.bytes() > since.written + limits.write_bytes / kShare ||
         reply_bytes_built > since.replied + limits.reply_bytes / kShare;
}

// A small entry can write a lot. Stopping early lets checkpoints and heartbeats keep up.
void Engine::State::apply_committed(const std::vector<Entry>& entries) {
  const WorkDone before = work_done();
  for (const Entry& entry : entries) {
    if (must_yield(before)) return raft->hand_back(applied.index);
    apply(entry);
    if (halted) return;
  }
}

}  // namespace capstan::cp
