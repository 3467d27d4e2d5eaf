// Do all members hold the same state (cp/engine/state_compare.h), and what follows if not: a member that
// stands alone with its own has a damaged copy. It raises the alarm CORRUPT in its name, answers
// nobody any more and does not lead; the others go on. Where no more agree than differ, nobody can
// tell who is right, and nobody answers.
#include <algorithm>
#include <utility>

#include "core/util/trace.h"
#include "cp/engine/engine_state.h"

namespace capstan::cp {
namespace {

constexpr Micros kSayEvery = kSecond;

}  // namespace

// Everybody's word on the state, and an alarm for whatever is not equal.
void Engine::State::compare_states() {
  const auto every =
      static_cast<std::uint64_t>(std::max<Micros>(1, config.compare_interval / kTick));
  if (is_witness()) return;
  if (ticks % every == 0 && applied.index && !installing) {
    for (MemberId member : others) {
      sender.send(member, {raft->term(), StateDigest{applied.index, machine.fingerprint()}});
    }
  }
  for (MemberId member : others) {
    const std::string alarm = state_alarm(member);
    if (alarm.empty()) {
      state_alarms.erase(member);
    } else if (state_alarms.insert(member).second) {
      trace(Level::kError, "state_alarm", alarm);
    }
  }
  judge_own_state();
}

void Engine::State::judge_own_state() {
  std::size_t all = 1, equal = 1, different = 0;
  for (const MemberId voter : raft->config().voters) {
    if (voter == config.self || witnesses.contains(voter)) continue;
    const StateCompare::Answer answer = compare.verdict(voter, now.monotonic).answer;
    ++all;
    equal += answer == StateCompare::Answer::kEqual;
    different += answer == StateCompare::Answer::kDifferent;
  }
  const bool alone = different > 0 && 2 * different >= all;
  const bool said =
      machine.alarms().raised_by_itself(config.self, AlarmType::kCorrupt).value_or(false);
  const bool sound = different == 0 && 2 * equal > all;
  // What was raised before a start stands until there has been a comparison.
  if (!std::exchange(state_damaged, alone || (said && !sound)) && state_damaged) {
    end_watches({Reason::kCorrupt, damage_text()});
  }
  if (alone == said || (said && !sound) || now.monotonic < state_said_at + kSayEvery) return;
  state_said_at = now.monotonic;
  raise_own_alarm(AlarmType::kCorrupt, alone);
}

std::string Engine::State::damage_text() const {
  return "the state of " + config.name +
         " differs from the other replicas, so it refuses requests. Use another node, and restart "
         "this one with an empty data directory.";
}

std::string Engine::State::state_alarm(MemberId member) const {
  if (is_witness() || witnesses.contains(member)) return {};
  const StateCompare::Verdict verdict = compare.verdict(member, now.monotonic);
  const Micros silent = now.monotonic - std::max({verdict.equal_at, started_at, Micros{0}});
  if (verdict.answer == StateCompare::Answer::kDifferent) {
    return "the states of " + config.name + " and " + name_of(member) +
           " have differed since at least index " + std::to_string(verdict.differed_at.value) +
           ": one of them is corrupted. Find the node that differs from the majority and restart "
           "it with an empty data directory.";
  }
  if (verdict.answer == StateCompare::Answer::kEqual || silent <= StateCompare::kFresh) return {};
  return "the state of " + name_of(member) + " has not been verified for " + seconds_text(silent) +
         ".";
}

void Engine::State::describe_states(StatusResult& status) const {
  if (is_witness()) return;
  for (PeerStatus& peer : status.peers) {
    if (peer.id == config.self || witnesses.contains(peer.id)) continue;
    const StateCompare::Verdict verdict = compare.verdict(peer.id, now.monotonic);
    peer.state = to_text(verdict.answer);
    if (verdict.answer == StateCompare::Answer::kDifferent) status.divergence_alarm = true;
    if (std::string alarm = state_alarm(peer.id); !alarm.empty()) {
      status.errors.push_back(std::move(alarm));
    }
  }
}

}  // namespace capstan::cp
