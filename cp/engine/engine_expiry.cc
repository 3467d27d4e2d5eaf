// Key expiry on this node: replicating the wall time and deleting keys after their deadline.
#include <algorithm>
#include <utility>

#include "core/util/clock_offsets.h"
#include "cp/engine/engine_state.h"
#include "cp/raft/mutants.h"
#include "cp/state/relative_expiry.h"
#include "cp/state/txn.h"

namespace capstan::cp {
namespace {

constexpr Micros kExpiryCatchUpMax = kSecond;  // the longest wait of a read in a new term
constexpr Micros kOverdueAfter = 100 * kMillisecond;
constexpr Micros kReplicatedTimeStaleAfter = 1'500 * kMillisecond;

}  // namespace

bool Engine::State::uses_wall_time() const {
  return machine.mvcc().clock().absolute() || config.cluster_version() >= ClusterVersion::k2;
}

std::optional<WallTime> Engine::State::wall_time() {
  const auto reading = [this](MemberId voter) -> std::optional<Micros> {
    const bool measures = config.clocks != nullptr && !Mutants::on(Mutant::kLeaderClockTrusted);
    if (voter == config.self || !measures) return now.wall;
    const auto peer = config.clocks->estimate(voter, now);
    if (!peer) return std::nullopt;
    // An offset within the measurement error is network delay.
    return now.wall + std::clamp<Micros>(0, peer->offset - peer->error, peer->offset + peer->error);
  };
  return quorum_clock.read(raft->config(), reading, now.monotonic);
}

void Engine::State::adapt_expiry_commands(Request& request, Answer& answer) const {
  auto* txn = std::get_if<TxnRequest>(&request.body);
  if (txn == nullptr || machine.mvcc().clock().absolute()) return;
  // The leader puts the wall time in front of a write, and a read waits for it.
  const bool gets_wall_time = uses_wall_time() && !is_serializable(*txn);
  if (!gets_wall_time) use_relative_expiry(*txn, now.wall, answer);
}

// A TTL that counted from a stale time would end early.
bool Engine::State::queued_writes_need_time() const {
  const auto needs_time = [](const std::string& bytes) {
    const std::optional<Command> command = decode_command(bytes);
    const auto* txn = command ? std::get_if<TxnRequest>(&command->body) : nullptr;
    return txn != nullptr && counts_time(*txn);
  };
  return std::ranges::any_of(forwarded, needs_time) ||
         std::ranges::any_of(queue, [&](std::uint64_t sequence) {
           const auto write = writes.find(sequence);
           return write != writes.end() && needs_time(write->second.command);
         });
}

// The deletion is an ordinary write, which checks each deadline again when it is applied.
void Engine::State::end_keys() {
  const std::optional<WallTime> wall = wall_time();  // a follower keeps its estimate current, too
  if (!leads_leases() || lease_term != raft->term() || stopping || ending_keys) return;
  const ExpiryClock& clock = machine.mvcc().clock();
  Micros time = clock.now(lease_time);
  if (clock.absolute() && wall) time = std::max(time, clock.at(wall->earliest));
  std::optional<TxnRequest> end = machine.keyspaces().end_of_keys(time);
  if (!end) return;
  Request request;
  request.caller.node_itself = true;
  request.body = *std::move(end);
  ending_keys = true;
  submit(std::move(request), [this](const Reply&) { ending_keys = false; });
}

// Deadlines pass while the cluster is down. Reads wait briefly for the new leader to catch up.
bool Engine::State::reads_wait_for_expiry() {
  if (!machine.mvcc().moments().any() || !uses_wall_time()) return false;
  const ExpiryClock& clock = machine.mvcc().clock();
  if (!clock.absolute()) return true;
  if (now.monotonic - term_applied_at >= kExpiryCatchUpMax) return false;
  const std::optional<WallTime> wall = wall_time();
  if (!wall) return true;
  const Micros time = clock.at(wall->earliest);
  return time - clock.now(lease_time) > kReplicatedTimeStaleAfter ||
         machine.keyspaces().end_of_keys(time - kOverdueAfter).has_value();
}

}  // namespace capstan::cp
