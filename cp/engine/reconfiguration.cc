#include "cp/engine/reconfiguration.h"

#include <algorithm>
#include <cstddef>
#include <expected>
#include <utility>

#include "core/util/check.h"
#include "core/util/trace.h"
#include "cp/raft/quorum.h"

namespace capstan::cp {
namespace {

bool ends_handover(const MemberChangeRequest& request) {
  return request.confirmed && request.action == MemberChangeRequest::Action::kRemove;
}

Refusal keyspaces_changed() {
  return {Reason::kRecovering, "refused: the keyspaces changed during the handover."};
}

}  // namespace

Reconfiguration::Reconfiguration(const Context& ctx, const Membership& members,
                                 const QuorumMonitor& quorum)
    : ctx_(ctx), members_(members), quorum_(quorum) {
  for (const Member& member : ctx.config.members) {
    if (member.id == ctx.config.self) describe_member(member.id, member.name, member.client_urls);
  }
}

std::optional<Refusal> Reconfiguration::enqueue(const Command& command, MemberId from,
                                                std::uint64_t number) {
  constexpr std::size_t kQueuedMax = 64;
  const auto& request = std::get<MemberChangeRequest>(command.body);
  const bool outdated = ctx_.applied.term != ctx_.raft.term() ||
                        command.knows < ctx_.machine.keyspaces().last_epoch();
  if (ends_handover(request) && outdated) return keyspaces_changed();
  if (queue_.size() >= kQueuedMax) {
    return safe_to_retry(Reason::kOverloaded, "too many membership changes are pending.");
  }
  queue_.push_back({request, command.who, command.id, from, number});
  return std::nullopt;
}

std::optional<Reconfiguration::Rejected> Reconfiguration::advance() {
  while (!queue_.empty() && ctx_.raft.may_change_config()) {
    const Pending change = std::move(queue_.front());
    queue_.pop_front();
    std::optional<Refusal> no = start(change);
    if (!no) continue;
    if (!change.from) return Rejected{change.id.sequence.value, *std::move(no)};
    ctx_.send(change.from, ForwardRefused{change.id.actor, change.number, no->reason, no->detail});
  }
  return std::nullopt;
}

std::optional<Refusal> Reconfiguration::start(const Pending& change) {
  using Action = MemberChangeRequest::Action;
  if (auto no = ctx_.machine.auth().must_be_root(change.who)) return no;
  const Config& current = ctx_.raft.config();
  if (change.id == current.asked) return std::nullopt;  // this very change is in force
  std::expected<Config, Refusal> next =
      changed(current, change.request, change.id, ctx_.config.learners_max);
  if (!next) return std::move(next.error());
  const MemberId member = change.request.member;
  if (change.request.action == Action::kPromote && !members_.is_caught_up(member)) {
    return Refusal{
        Reason::kLearnerNotReady,
        "refused: " + members_.name_of(member) +
            " has not caught up with the leader yet. Nothing changed; try again shortly."};
  }
  if (next->joint() && !has_reachable_quorum(*next)) {
    return Refusal{
        Reason::kTooFewStarted,
        "refused: too few members are reachable to form a quorum after this change. Nothing "
        "changed. Start the unreachable members, or first remove those that are permanently lost."};
  }
  const KeyspaceRules& rules = ctx_.machine.keyspaces().rules();
  if (ends_handover(change.request) && std::ranges::any_of(rules.all(), &KeyspaceRule::fenced)) {
    return keyspaces_changed();
  }
  // A member with AP keyspaces first becomes leaving, and confirms its removal after the handover.
  // A second request removes it if it is unreachable. An AP cluster tracks this state by gossip.
  const bool may_hold_writes = ctx_.machine.keyspaces().founding_mode() == Mode::kCp &&
                               !current.is_witness(member) &&
                               std::ranges::any_of(rules.all(), [](const KeyspaceRule& rule) {
                                 return rule.ap_epoch() || !rule.without.empty();
                               });
  const bool removes = change.request.action == Action::kRemove;
  if (removes && !change.request.confirmed && may_hold_writes &&
      ctx_.config.cluster_version() >= ClusterVersion::k2 &&
      (!current.is_leaving(member) || quorum_.reaches(member))) {
    next = with_leaving(current, member, change.id);
  } else if (removes && member == ctx_.config.self && ctx_.raft.transfer_leadership()) {
    return Refusal{Reason::kNotLeader,
                   "refused: the leader is transferring leadership before its removal."};
  }
  propose(*std::move(next));
  return std::nullopt;
}

void Reconfiguration::propose(Config next) {
  const Result<Index> index = ctx_.raft.propose_config(std::move(next));
  CAPSTAN_ASSERT(index.has_value());
  trace(
      Level::kInfo, "members_change",
      ctx_.config.name + " proposed a membership change at index " + std::to_string(index->value));
}

bool Reconfiguration::has_reachable_quorum(const Config& next) const {
  return has_quorum(next, [this](MemberId voter) { return ctx_.raft.hears(voter); });
}

void Reconfiguration::tick() {
  constexpr std::uint64_t kEveryTicks = 10;
  if (ctx_.ticks % kEveryTicks != 0 || !queue_.empty() || ctx_.stopping) return;
  if (!ctx_.raft.may_change_config()) return;
  const Config& current = ctx_.raft.config();
  Config next = current;
  next.asked = {};
  for (Member& member : next.members) {
    const auto described = descriptions_.find(member.id);
    if (described == descriptions_.end()) continue;
    member.name = described->second.name;
    member.client_urls = described->second.client_urls;
  }
  if (next.members != current.members) return propose(std::move(next));
  for (MemberId learner : current.joining) {
    if (!members_.is_caught_up(learner)) continue;
    auto promoted = changed(current, {MemberChangeRequest::Action::kPromote, learner}, {});
    if (promoted && has_reachable_quorum(*promoted)) return propose(*std::move(promoted));
  }
}

void Reconfiguration::describe_member(MemberId member, std::string name,
                                      std::vector<std::string> client_urls) {
  if (client_urls.size() > kClientUrlsMax) client_urls.resize(kClientUrlsMax);
  descriptions_[member] = {member, std::move(name), {}, std::move(client_urls), false};
}

void Reconfiguration::forget_removed() {
  std::erase_if(descriptions_,
                [this](const auto& each) { return ctx_.raft.config().was_removed(each.first); });
}

}  // namespace capstan::cp
