// Answers the requests that have timed out or lost their quorum.
#include <iterator>
#include <utility>

#include "cp/engine/engine_state.h"

namespace capstan::cp {
namespace {

// A pending write waits this long for a lost quorum to return.
constexpr Micros kGraceAfterLoss = 500 * kMillisecond;
constexpr std::uint64_t kLookAtCrowd = 10;  // ticks between scans of more than kCrowd writes

}  // namespace

void Engine::State::expire() {
  expire_writes();
  expire_reads();
}

void Engine::State::expire_writes() {
  if (ticks % kLookAtCrowd == 0) {
    const std::size_t now_answered =
        std::exchange(writes_answered, 0) * (kSecond / kTick) / kLookAtCrowd;
    writes_a_second = (3 * writes_a_second + now_answered) / 4;
  } else if (writes.size() > kCrowd) {
    return;
  }
  const bool lost = lost_since >= 0;
  const bool hopeless = lost && now.monotonic - lost_since >= kGraceAfterLoss;
  const Micros patience = kClientPatience * election_timeout();
  bool dropped = false;
  for (auto at = writes.begin(); at != writes.end();) {
    Write& write = at->second;
    const Micros waited = now.monotonic - write.since;
    const bool given = bool(write.given);
    const bool late = now.monotonic >= write.deadline;
    const bool drop = late || (given ? hopeless : lost || (waited >= patience && !raft->leader()));
    if (!drop) {
      ++at;
      continue;
    }
    dropped = true;
    Reply out;
    if (given) {
      out = unknown(write_id(at->first), late ? Reason::kTimeout : Reason::kLeaderLost, waited);
    } else if (lost) {
      out = refusal(no_quorum_reason(), "refused: " + no_quorum_text() + std::string(kNotApplied));
    } else {
      out = refusal(late ? Reason::kTimeout : Reason::kNoLeader,
                    "refused: " + no_leader_text() + std::string(kNotApplied));
    }
    Answer answer = std::move(write.answer);
    at = writes.erase(at);
    answer(std::move(out));
  }
  if (dropped) {
    std::erase_if(queue, [this](std::uint64_t sequence) { return !writes.contains(sequence); });
  }
}

void Engine::State::expire_reads() {
  const bool lost = lost_since >= 0;
  const Micros patience = kClientPatience * election_timeout();
  // Taken out first and answered after: an answer may bring the next request.
  std::vector<Read> expired;
  const auto expire_read = [&](Read& read) {
    const bool late = now.monotonic >= read.deadline;
    const bool waits_for_leader = !raft->leader() && now.monotonic - read.since >= patience;
    if (!late && !lost && !waits_for_leader) return false;
    expired.push_back(std::move(read));
    return true;
  };
  std::erase_if(read_queue, expire_read);
  for (auto at = asked_reads.begin(); at != asked_reads.end();) {
    Asked& asked = at->second;
    std::erase_if(asked.reads, expire_read);
    if (!asked.reads.empty() && now.monotonic - asked.at >= kResendAfter) {
      // Under the same number: where every answer takes longer than that, the first still counts.
      asked.at = now.monotonic;
      sender.send(known_leader, {raft->term(), ReadRequest{actor, at->first}});
    }
    at = asked.reads.empty() ? asked_reads.erase(at) : std::next(at);
  }
  for (auto& [round, asked] : round_reads) std::erase_if(asked.reads, expire_read);
  // Behind the local ones: those ask nobody and are served at the end of this turn.
  for (auto at = indexed_reads.upper_bound(Index{}); at != indexed_reads.end();) {
    at = expire_read(at->second) ? indexed_reads.erase(at) : std::next(at);
  }
  for (Read& read : expired) {
    const bool late = now.monotonic >= read.deadline;
    const Reason reason = lost ? no_quorum_reason() : late ? Reason::kTimeout : Reason::kNoLeader;
    const std::string why = lost              ? no_quorum_text()
                            : !raft->leader() ? no_leader_text()
                                              : "no leader confirmed the read within " +
                                                    seconds_text(now.monotonic - read.since) + ".";
    read.answer(refusal(reason, "refused: " + why + std::string(old_values())));
  }
}

}  // namespace capstan::cp
