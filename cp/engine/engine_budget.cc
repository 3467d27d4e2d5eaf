// Request budgets on this node: the limits of each command, and the work of one iteration.
#include "cp/engine/engine_state.h"
#include "engine/request_cost.h"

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

void Engine::State::serve_reads() {
  const WorkDone before = work_done();
  held_reads.release([&](Read& read) {
    answer_read(read);
    return !must_yield(before);
  });
  bool yields = must_yield(before);
  const WorkDone after_held = work_done();  // held reads must not starve new ones
  while (!indexed_reads.empty() && indexed_reads.begin()->first <= applied.index) {
    if (indexed_reads.begin()->first && reads_wait_for_expiry()) break;
    const auto first = indexed_reads.extract(indexed_reads.begin());
    Read& read = first.mapped();
    ReplyGate* gate = read.caller.gate.get();
    // Connections take turns in held_reads, so one expensive pipeline does not delay the others.
    const bool spent = must_yield(after_held);
    yields = yields || spent;
    if (gate != nullptr && (spent || held_reads.must_hold(gate))) {
      held_reads.hold(gate, std::move(read));
    } else {
      answer_read(read);
      if (spent) break;
    }
  }
  if (yields && config.wants_turn) config.wants_turn(0);
}

void Engine::State::answer_read(Read& read) {
  std::optional<Refusal> problem;
  Reply out = reply();
  if (installing) {
    problem = {Reason::kRecovering,
               "refused: " + config.name + " is installing a snapshot; try again shortly."};
  } else if (read.caller.gate && read.caller.gate->admit_reply() == ReplyGate::State::kClosed) {
    problem = {Reason::kUnreachable, "refused: the client has disconnected."};
  } else {
    problem = serve(read, out);
  }
  if (problem) return read.answer(refusal(problem->reason, problem->detail));
  if (read.local && !hears_leader()) {
    out.age_at_least = now.monotonic - std::max(leader_heard_at, started_at);
  }
  reply_bytes_built += result_bytes(out.body);
  read.answer(std::move(out));
}

}  // namespace capstan::cp
