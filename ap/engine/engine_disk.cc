// The engine's response to a slow, hung or full disk, and to its quota.
#include <utility>

#include "ap/engine/engine_state.h"

namespace capstan::ap {

void Engine::set_quota(std::uint64_t bytes) { state_->config.quota_bytes = bytes; }
bool Engine::over_quota() const { return state_->over_quota(); }
bool Engine::stalled() const { return state_->backpressure.stalled(); }

bool Engine::State::over_quota() const {
  if (config.quota_bytes == 0) return false;
  const std::size_t in_memory = table.bytes() + (table.freezing() ? frozen_bytes : 0);
  return base_live_bytes + in_memory > config.quota_bytes;
}

std::optional<Refusal> Engine::State::disk_refusal(const RequestBody& body) const {
  if (!disk.deletes_allowed()) {
    return Refusal{Reason::kNoSpace, "refused: the disk of " + config.name +
                                         " is full. Not applied. Reads still work. Writes resume "
                                         "automatically when space is freed."};
  }
  if (!disk.writes_allowed() && needs_space(body)) {
    return Refusal{Reason::kNoSpace, "refused: the disk of " + config.name +
                                         " is nearly full. Not applied. Reads and deletes still "
                                         "work. Writes resume automatically when space is freed."};
  }
  if (over_quota() && needs_space(body)) {
    return Refusal{Reason::kNoSpace, "refused: the replica on " + config.name +
                                         " is over its quota (--quota-ap-bytes). Not applied. "
                                         "Delete keys or raise the quota."};
  }
  if (backpressure.overloaded()) {
    return Refusal{Reason::kOverloaded,
                   "refused: the disk of " + config.name +
                       (backpressure.stalled() ? " is not responding" : " is overloaded") +
                       ". Not applied. Use another node."};
  }
  return std::nullopt;
}

// The quota does not stop replication: the deletes that free space can depend on earlier writes.
bool Engine::State::takes_replication() const {
  return !backpressure.congested() && disk.replication_allowed();
}

// A dropped message looks like a lost one, so anti-entropy recovers its contents later.
bool Engine::State::disk_admits(const Body& body) const {
  if (carries_writes(body)) return takes_replication();
  // The chunks of a reply stay in memory until the WAL is durable.
  return !std::holds_alternative<SyncRequest>(body) || !backpressure.congested();
}

void Engine::State::watch_disk() {
  if (config.quota_bytes != 0) base_live_bytes = base.bytes_live();
  backpressure.tick();
  replica.pause_pulls(!takes_replication());
  if (!backpressure.stalled()) return;
  std::vector<Parked> stored, uncertain;
  for (std::size_t i = 0; i < groups.size(); ++i) {
    std::ranges::move(groups[i].parked,
                      std::back_inserter(i < durable.size() ? stored : uncertain));
    groups[i].parked.clear();
  }
  for (Parked& write : stored) answer_write(write);  // only the checkpoint is stalled
  for (Parked& write : uncertain) {
    Reply reply;
    reply.outcome = Outcome::kUnknown;
    reply.reason = Reason::kTimeout;
    reply.write_id = write.dot;
    reply.detail = "unknown: the disk of " + config.name + " has completed no write for " +
                   seconds_text(Backpressure::kStallTimeout) +
                   ". This write may or may not persist.";
    finish_reply(reply);
    write.answer(std::move(reply));
  }
}

}  // namespace capstan::ap
