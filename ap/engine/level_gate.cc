#include "ap/engine/level_gate.h"

#include <algorithm>
#include <utility>
#include <variant>

#include "ap/engine/mutants.h"
#include "core/util/check.h"
#include "engine/request_traits.h"

namespace capstan::ap {
namespace {

// The level at which the request reads before it runs.
ConsistencyLevel barrier_level(const Request& request) {
  using enum ConsistencyLevel;
  const Consistency levels = request.levels;
  if (!is_write(request.body)) return levels.read;
  // No stored data has the ID that the node draws for a lease.
  const auto* grant = std::get_if<LeaseGrantRequest>(&request.body);
  if (levels.read == kBounded || (grant != nullptr && grant->id == 0)) return kLocal;
  if (!is_blind_write(request.body)) return mutants::blind_delete ? kLocal : levels.read;
  return mutants::blind_overwrite ? kLocal : std::min(levels.read, levels.write);
}

ConsistencyLevel voting_level(ConsistencyLevel level) {
  return level == ConsistencyLevel::kBounded ? ConsistencyLevel::kAll : level;
}

Micros level_wait(const Request& request) {
  return request.timeout > 0 ? std::min(request.timeout, LevelGate::kWaitMax) : LevelGate::kWaitMax;
}

}  // namespace

Refusal LevelGate::refusal(Consistency levels, ConsistencyLevel level,
                           const std::string& cause) const {
  const bool is_bounded = level == ConsistencyLevel::kBounded;
  levels.write = ConsistencyLevel::kUnset;
  return {is_bounded ? Reason::kStale : Reason::kNoQuorum,
          "refused: " + config_.name + " cannot give the level " +
              (is_bounded ? to_text(levels) : std::string(to_text(level))) + ", because it " +
              cause + ". Not applied; retry, use another node, or use a weaker level."};
}

bool LevelGate::is_fresh(Micros max_age) const {
  return (complete_at_ && now_.monotonic - *complete_at_ < max_age) ||
         replica_.wall() - replica_.complete_until() < max_age || mutants::bound_ignored;
}

std::expected<ReadBarrier, Refusal> LevelGate::admit(const Request& request) {
  const ConsistencyLevel level = barrier_level(request);
  if (!needs_peers(level) || replica_.peers().all().empty() ||
      (level == ConsistencyLevel::kBounded && is_fresh(request.levels.max_age()))) {
    return ReadBarrier();
  }
  if (const auto cause = quorums_.shortage(voting_level(level))) {
    return std::unexpected(refusal(request.levels, level, *cause));
  }
  return ReadBarrier{quorums_.join_round(), now_.monotonic, level};
}

std::expected<bool, Refusal> LevelGate::is_ready(const Request& request, ReadBarrier barrier) {
  if (barrier.round == 0) return true;
  const ConsistencyLevel level = voting_level(barrier.level);
  if (quorums_.confirms_read(level, barrier.round)) {
    read_round_ = std::max(read_round_, barrier.round);
    if (level == ConsistencyLevel::kAll) {
      complete_at_ = std::max(complete_at_.value_or(barrier.since), barrier.since);
    }
    return true;
  }
  std::optional<std::string> cause = quorums_.shortage(level);
  if (!cause && now_.monotonic - barrier.since >= level_wait(request)) {
    cause = "did not sync with enough intact replicas within " + seconds_text(level_wait(request));
  }
  if (cause) return std::unexpected(refusal(request.levels, barrier.level, *cause));
  quorums_.keep_asking();
  return false;
}

std::optional<Refusal> LevelGate::write_refusal(const Request& request) {
  const auto cause = quorums_.shortage(request.levels.write);
  return cause ? std::optional(refusal(request.levels, request.levels.write, *cause))
               : std::nullopt;
}

// A write without an effect, such as the delete of a missing key, relies on all earlier writes.
// It needs no second round if the votes of its read already cover them.
Answer LevelGate::confirming(const Request& request, Answer answer) {
  ++open_writes_;
  const bool has_read = needs_peers(barrier_level(request));
  return
      [this, level = request.levels.write, deadline = now_.monotonic + level_wait(request),
       read_round = has_read ? read_round_ : 0, answer = std::move(answer)](Reply&& reply) mutable {
        if (reply.outcome == Outcome::kFailed || reply.outcome == Outcome::kUnknown) {
          --open_writes_;
          return answer(std::move(reply));
        }
        const WriteId id = reply.write_id;
        VersionVector wanted =
            id.sequence ? VersionVector{{id.actor, id.sequence}} : replica_.visible_vector();
        const bool may_be_confirmed = !id.sequence && read_round != 0;
        if (const int held =
                may_be_confirmed ? quorums_.confirms_write(level, read_round, wanted) : 0) {
          return finish({std::move(reply), std::move(answer), {}, read_round, deadline}, level,
                        held, "");
        }
        const std::uint64_t round = quorums_.join_round(wanted);
        writes_[level == ConsistencyLevel::kAll].emplace_back(std::move(reply), std::move(answer),
                                                              std::move(wanted), round, deadline);
      };
}

void LevelGate::finish(Write write, ConsistencyLevel level, int holders, const std::string& cause) {
  CAPSTAN_ASSERT(open_writes_ > 0);
  --open_writes_;
  Reply& reply = write.reply;
  if (holders > 0) {
    reply.replicas_have = holders;
    reply.replicas_all = static_cast<int>(replica_.peers().all().size()) + 1;
    if (std::exchange(reply.outcome, Outcome::kOk) == Outcome::kOkLocal) {
      reply.detail = "ok, on " + std::to_string(holders) + " of " +
                     std::to_string(reply.replicas_all) + " replicas";
    }
  } else {
    reply.outcome = Outcome::kUnknown;
    reply.reason = Reason::kTimeout;
    reply.body = {};
    reply.detail = "unknown: the write did not reach the level " + std::string(to_text(level)) +
                   ", because " + config_.name + " " + cause + ". It is applied on " +
                   config_.name + " and may still replicate.";
  }
  write.answer(std::move(reply));
}

// An answer can add a write, so each write leaves its queue first.
void LevelGate::advance() {
  if (!has_writes()) return;
  const bool checks_expiry = now_.monotonic >= next_expiry_check_;
  if (checks_expiry) next_expiry_check_ = now_.monotonic + kTick;
  for (const ConsistencyLevel level : {ConsistencyLevel::kQuorum, ConsistencyLevel::kAll}) {
    std::deque<Write>& queue = writes_[level == ConsistencyLevel::kAll];
    while (!queue.empty()) {
      const int holders = quorums_.confirms_write(level, queue.front().round, queue.front().wanted);
      if (holders == 0) break;
      Write write = std::move(queue.front());
      queue.pop_front();
      finish(std::move(write), level, holders, "");
    }
    if (queue.empty()) continue;
    quorums_.keep_asking();
    if (!checks_expiry) continue;
    const std::optional<std::string> cause = quorums_.shortage(level);
    const auto is_over = [&](const Write& one) { return cause || now_.monotonic >= one.deadline; };
    if (std::ranges::none_of(queue, is_over)) continue;
    for (Write& write : std::exchange(queue, {})) {
      if (is_over(write)) {
        finish(std::move(write), level, 0, cause.value_or("got too few confirmations in time"));
      } else {
        queue.push_back(std::move(write));
      }
    }
  }
}

void LevelGate::abandon_writes() {
  for (const ConsistencyLevel level : {ConsistencyLevel::kQuorum, ConsistencyLevel::kAll}) {
    for (Write& write : std::exchange(writes_[level == ConsistencyLevel::kAll], {})) {
      finish(std::move(write), level, 0, "no longer serves the keyspace in AP mode");
    }
  }
}

}  // namespace capstan::ap
