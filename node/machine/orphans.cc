#include "node/machine/orphans.h"

#include <algorithm>
#include <utility>

#include "node/machine/requests.h"

namespace capstan::node {

bool Orphans::tell(const KeyspaceRule& rule, const ap::Engine* copy, Micros wall,
                   ClusterVersion version, const std::shared_ptr<Completion>& completion) {
  if (steps_.waits()) return false;
  if (steps_.take_refused() || !report_) report_.emplace(self_, wall, version);
  const cp::Keyspaces& keyspaces = log_.keyspaces();
  KeyspaceStep step = copy != nullptr ? report_->next(keyspaces, rule,
                                                      {copy->table(), copy->rows(), copy->vector(),
                                                       copy->fingerprint().actor.node})
                                      : report_->empty(keyspaces, rule);
  if (!step.last) {
    if (step.counters.empty()) return true;
    steps_.submit(log_, std::move(step));
    return false;
  }
  report_.reset();
  *completion = Completion::kPending;
  steps_.submit(log_, std::move(step), [completion](bool applied) {
    *completion = applied ? Completion::kApplied : Completion::kNone;
  });
  return false;
}

void Orphans::set_ttls(const KeyspaceRule& rule, Micros monotonic) {
  constexpr std::size_t kTtlsAtOnce = 1000;
  constexpr Micros kRetryInterval = 100 * kMillisecond;
  if (ttls_.waits()) return;
  if (ttls_.take_refused()) retry_ttls_at_ = monotonic + kRetryInterval;
  if (monotonic < retry_ttls_at_) return;
  for (TxnRequest& txn : log_.keyspaces().orphan_expiry().transactions(rule, kTtlsAtOnce)) {
    ttls_.submit(log_, std::move(txn));
  }
}

void Orphans::lead(const KeyspaceRule& rule) {
  if (steps_.waits() || !rule.proof.from || !log_.raft().established()) return;
  KeyspaceStep step{.prefix = rule.prefix, .about = rule.epoch};
  const cp::Config& config = log_.raft().config();
  const auto gone = std::ranges::find_if(
      rule.without, [&](MemberId member) { return config.was_removed(member); });
  if (gone != rule.without.end()) {
    step.kind = KeyspaceStep::Kind::kOrphans;
    step.copy.member = *gone;
    step.batch = log_.keyspaces().told(rule);
    step.orphans.push_back(Orphan{.member = *gone});  // so that people hear of it
    step.last = true;
    return steps_.submit(log_, std::move(step));
  }
  if (!rule.without.empty() || nothing_left_ == rule.epoch) return;
  if (!log_.keyspaces().holds_outlines(rule)) {
    nothing_left_ = rule.epoch;
    return;
  }
  step.kind = KeyspaceStep::Kind::kForget;
  steps_.submit(log_, std::move(step));
}

}  // namespace capstan::node
