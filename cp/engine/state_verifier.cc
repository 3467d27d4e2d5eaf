#include "cp/engine/state_verifier.h"

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <utility>

#include "core/util/trace.h"

namespace capstan::cp {

StateVerifier::Actions StateVerifier::tick() {
  if (ctx_.is_witness()) return {};
  const auto every =
      static_cast<std::uint64_t>(std::max<Micros>(1, ctx_.config.compare_interval / kTick));
  if (ctx_.ticks % every == 0 && ctx_.applied.index && !ctx_.installing) {
    const StateDigest digest{ctx_.applied.index, ctx_.machine.fingerprint()};
    for (MemberId peer : members_.peers()) ctx_.send(peer, digest);
  }
  for (MemberId peer : members_.peers()) {
    known_since_.try_emplace(peer, ctx_.now.monotonic);
    const std::string text = warning(peer);
    if (text.empty()) {
      warned_.erase(peer);
    } else if (warned_.insert(peer).second) {
      trace(Level::kError, "state_alarm", text);
    }
  }
  return judge_own_state();
}

StateVerifier::Actions StateVerifier::judge_own_state() {
  const MemberId self = ctx_.config.self;
  std::size_t all = 1, equal = 1, different = 0;
  for (const MemberId voter : ctx_.raft.config().voters) {
    if (voter == self || members_.is_witness(voter)) continue;
    const StateCompare::Answer answer = compare_.verdict(voter, ctx_.now.monotonic).answer;
    ++all;
    equal += answer == StateCompare::Answer::kEqual;
    different += answer == StateCompare::Answer::kDifferent;
  }
  const bool outvoted = different > 0 && 2 * different >= all;
  const bool confirmed = different == 0 && 2 * equal > all;
  const bool raised =
      ctx_.machine.alarms().raised_by_itself(self, AlarmType::kCorrupt).value_or(false);
  // An alarm from before a restart stands until a comparison refutes it.
  const bool damaged = outvoted || (raised && !confirmed);
  Actions actions;
  actions.end_watches = !std::exchange(damaged_, damaged) && damaged;
  if (damaged != raised && ctx_.since(alarm_changed_at_) >= kSecond) {
    alarm_changed_at_ = ctx_.now.monotonic;
    actions.alarm = damaged;
  }
  return actions;
}

std::string StateVerifier::damage_text() const {
  return "the state of " + ctx_.config.name +
         " differs from the other replicas, so it refuses requests. Use another node. " +
         repair_advice(ctx_.config.name);
}

std::string StateVerifier::repair_advice(const std::string& name) {
  return "Stop " + name +
         " and keep its data directory, which may hold writes that the others lack (capstan "
         "restore-backup --from-data-dir recovers them). If a majority agrees, start " +
         name + " with a new data directory.";
}

std::string StateVerifier::warning(MemberId peer) const {
  if (members_.is_witness(peer)) return {};
  const StateCompare::Verdict verdict = compare_.verdict(peer, ctx_.now.monotonic);
  if (verdict.answer == StateCompare::Answer::kDifferent) {
    return "the states of " + ctx_.config.name + " and " + members_.name_of(peer) +
           " have differed since at least index " + std::to_string(verdict.differed_at.value) +
           ": one of them is corrupted. Find the node that differs from the majority. " +
           repair_advice("that node");
  }
  const auto known = known_since_.find(peer);
  if (known == known_since_.end()) return {};
  const Micros silent = ctx_.since(std::max(verdict.equal_at, known->second));
  if (verdict.answer == StateCompare::Answer::kEqual || silent <= StateCompare::kFresh) return {};
  return "the state of " + members_.name_of(peer) + " has not been verified for " +
         seconds_text(silent) + ".";
}

void StateVerifier::describe(StatusResult& status) const {
  if (ctx_.is_witness()) return;
  for (PeerStatus& peer : status.peers) {
    if (peer.id == ctx_.config.self || members_.is_witness(peer.id)) continue;
    const StateCompare::Answer answer = compare_.verdict(peer.id, ctx_.now.monotonic).answer;
    peer.state = to_text(answer);
    if (answer == StateCompare::Answer::kDifferent) status.divergence_alarm = true;
    if (std::string text = warning(peer.id); !text.empty()) {
      status.errors.push_back(std::move(text));
    }
  }
}

}  // namespace capstan::cp
