#include "node/machine/write_accounts.h"

#include <algorithm>
#include <utility>

namespace capstan::node {

WriteAccounts::Phase WriteAccounts::asked(const KeyspaceRule& rule, bool waits) {
  const bool owes = std::ranges::find(owed_, rule.epoch, &KeyspaceRule::epoch) != owed_.end();
  const Phase phase = rule.is_changing() ? Phase::kLeaving
                      : waits && owes    ? Phase::kArriving
                                         : Phase::kSettled;
  ++of_[rule.epoch].open[phase];
  return phase;
}

void WriteAccounts::answered(Epoch epoch, Phase phase, std::optional<Outcome> outcome,
                             std::size_t count) {
  const auto writes = of_.find(epoch);
  if (writes == of_.end()) return;
  --writes->second.open[phase];
  if (outcome) writes->second.answered[phase][static_cast<std::size_t>(*outcome)] += count;
}

void WriteAccounts::split(Epoch epoch, Phase phase) {
  if (const auto writes = of_.find(epoch); writes != of_.end()) ++writes->second.open[phase];
}

void WriteAccounts::describe(const KeyspaceRules& rules, KeyspacesResult& result) const {
  for (KeyspaceRule& rule : result.rules) {
    const auto known = of_.find(rule.epoch);
    const auto [arriving, settled, leaving] =
        (known == of_.end() ? Writes() : known->second).answered;
    if (rules.of(rule.prefix).epoch == rule.epoch) rule.proof.after = settled;
    result.writes.push_back(sum(arriving, sum(settled, leaving)));
  }
}

// Of epochs that are over only those are kept that the next one has to account for.
void WriteAccounts::look(const KeyspaceRules& rules, MemberId self) {
  std::map<Epoch, Writes> kept;
  owed_.clear();
  for (const KeyspaceRule& rule : rules.all()) {
    kept[rule.epoch] = of_[rule.epoch];
    const auto before = of_.find(rule.proof.from);
    const auto& said = rule.proof.writes;
    if (before == of_.end() || std::ranges::find(said, self, &WriteAccount::member) != said.end()) {
      continue;
    }
    kept[rule.proof.from] = before->second;
    owed_.push_back(rule);
  }
  of_ = std::move(kept);
}

void WriteAccounts::advance(cp::Engine& log, MemberId self, const Serves& serves) {
  const std::uint64_t version = log.keyspaces().version();
  if (std::exchange(version_, version) != version) look(log.keyspaces().rules(), self);
  if (requests_.waits()) return;
  for (const KeyspaceRule& rule : owed_) {
    const Writes &before = of_[rule.proof.from], &now = of_[rule.epoch];
    const bool settled =
        before.open == decltype(before.open){} && now.open[kArriving] == 0 && serves(rule);
    if (!settled) continue;
    const KeyspaceStep step{.kind = KeyspaceStep::Kind::kAccount,
                            .prefix = rule.prefix,
                            .about = rule.epoch,
                            .writes = {self, before.answered[kSettled],
                                       sum(before.answered[kLeaving], now.answered[kArriving])}};
    requests_.submit(log, step);
  }
}

}  // namespace capstan::node
