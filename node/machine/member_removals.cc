#include "node/machine/member_removals.h"

#include <algorithm>

#include "ap/engine/engine.h"
#include "ap/gossip/members.h"
#include "core/util/trace.h"
#include "cp/engine/engine.h"
#include "node/machine/mutants.h"

namespace capstan::node {
namespace {

constexpr Micros kRemovalGrace = 1500 * kMillisecond;
constexpr Micros kRemovalWait = 4 * kSecond;  // clients time out after 5 s by default
constexpr std::size_t kRemovalsPendingMax = 256;

// Includes keyspaces that are switching to AP mode or are waiting for orphans.
bool has_ap_keyspaces(const KeyspaceRules& rules) {
  return std::ranges::any_of(rules.all(), [](const KeyspaceRule& rule) {
    return rule.leaving || (!rule.is_founding() && (rule.ap_epoch() || !rule.without.empty()));
  });
}

}  // namespace

struct MemberRemovals::Removal {
  Request request;
  Answer answer;
  Guard guard;
  Member member;
  Micros since = 0, deadline = 0;
  bool may_hold_writes = false, responded = false, begun = false;
  int proposals = 0;
  std::optional<Reply> reply;  // to the latest proposal
};

void MemberRemovals::submit(Request&& request, Answer answer, Guard guard) {
  std::optional<Refusal> no = cluster().denied(request.caller, request.body);
  if (!no && removals_.size() >= kRemovalsPendingMax) {
    no = {Reason::kOverloaded, "refused: too many removals are pending. Nothing changed."};
  }
  if (no) return answer(refused(*std::move(no)));

  const MemberId id = std::get<MemberChangeRequest>(request.body).member;
  auto removal = std::make_shared<Removal>();
  Member& member = removal->member = cluster().member(id).value_or(Member{id, ""});
  const bool has_started = !member.name.empty();
  if (!has_started) member.name = "member " + id_text(id);
  removal->may_hold_writes = has_started && !member.witness &&
                             (groups_.gossip() != nullptr || has_ap_keyspaces(groups_.rules()));
  removal->since = now();
  removal->deadline = now() + (request.timeout > 0 ? request.timeout / 10 * 9 : kRemovalWait);
  removal->request = std::move(request);
  removal->answer = std::move(answer);
  removal->guard = std::move(guard);
  removals_.push_back(std::move(removal));
}

void MemberRemovals::tick() {
  for (std::shared_ptr<Removal>& removal : std::exchange(removals_, {})) {
    if (std::optional<Reply> reply = advance(removal)) {
      if (reply->outcome == Outcome::kOk && !reply->detail.empty()) {
        reply->detail +=
            ". Its data directory may hold the only copy; recover them with capstan import-writes";
        trace(Level::kWarn, "removed_unreachable", reply->detail);  // etcdctl prints no detail
        warning_ = reply->detail + ", unless that is done";
      }
      removal->answer(*std::move(reply));
    } else {
      removals_.push_back(std::move(removal));
    }
  }
}

void MemberRemovals::stop() {
  for (const std::shared_ptr<Removal>& removal : std::exchange(removals_, {})) {
    removal->answer(
        removal->begun ? pending(removal->member)
                       : refused(Reason::kShuttingDown, "refused: " + config_.name +
                                                            " is shutting down. Nothing changed."));
  }
}

std::optional<Reply> MemberRemovals::advance(const std::shared_ptr<Removal>& removal) {
  if (!removal->begun) return begin(removal);
  const Member& member = removal->member;
  const bool by_gossip = groups_.gossip() != nullptr;
  const std::optional<Reply>& reply = removal->reply;
  if (reply && removal->proposals == 1) {
    // The AP engine waits for the handover itself. Raft replies once the member is leaving.
    if (reply->outcome != (by_gossip ? Outcome::kUnknown : Outcome::kOk)) return reply;
  }
  if (reply || removal->proposals == 0) {
    if (cluster().was_removed(member.id)) return completed(*removal);
    if (by_gossip && !cluster().is_leaving(member.id)) return ap::removal_cancelled(member.name);
    if (!by_gossip && !removal->responded && removal->proposals == 1) propose(removal);
  }
  const bool raft_times_out = !by_gossip && !reply && removal->proposals > 0;
  if (now() < removal->deadline || raft_times_out) return std::nullopt;
  return pending(member);
}

std::optional<Reply> MemberRemovals::begin(const std::shared_ptr<Removal>& removal) {
  removal->responded = removal->may_hold_writes && has_responded(*removal);
  const Micros grace = std::min(kRemovalGrace, (removal->deadline - removal->since) / 2);
  if (removal->may_hold_writes && !removal->responded && now() - removal->since < grace) {
    return std::nullopt;
  }
  if (removal->responded && has_ap_keyspaces(groups_.rules()) &&
      config_.cluster_version() < ClusterVersion::k2) {
    return refused(Reason::kNotSupported,
                   "refused: " + removal->member.name +
                       " cannot hand over its AP keyspaces until all members are upgraded. Nothing "
                       "changed. Finish the upgrade, or stop the member after it has converged.");
  }
  const auto why = removal->guard(std::get<MemberChangeRequest>(removal->request.body));
  if (why && !mutants::removal_checked_once) return refused(*why);
  removal->begun = true;
  if (!removal->responded || !cluster().is_leaving(removal->member.id)) propose(removal);
  return std::nullopt;
}

void MemberRemovals::propose(const std::shared_ptr<Removal>& removal) {
  ++removal->proposals;
  removal->reply.reset();
  Request request = removal->request;
  request.timeout = std::max(removal->deadline - now(), kTick);
  cluster().engine->submit(std::move(request),
                           [removal](Reply&& reply) { removal->reply = std::move(reply); });
}

bool MemberRemovals::has_responded(const Removal& removal) const {
  StatusResult status;
  status.peers.emplace_back().id = removal.member.id;
  cluster().engine->describe(status);
  const PeerStatus& peer = status.peers.front();
  return peer.reachable && peer.last_heard_ago >= 0 && peer.last_heard_ago <= now() - removal.since;
}

Reply MemberRemovals::pending(const Member& member) const {
  const ap::Engine* gossip = groups_.gossip();
  const auto* known = gossip != nullptr ? gossip->members().group().find(member.id) : nullptr;
  return ap::removal_pending(member.name, known != nullptr && known->is_evicted());
}

Reply MemberRemovals::completed(Removal& removal) const {
  Reply reply;
  if (removal.reply && removal.reply->outcome == Outcome::kOk) reply = *std::move(removal.reply);
  MemberChangeResult& result = reply.body.emplace<MemberChangeResult>();
  result.member = removal.member.id;
  const cp::Engine* raft = cluster().cp();
  for (const Member& member : cluster().members()) {
    const bool learner = raft != nullptr && raft->raft().config().is_learner(member.id);
    result.members.push_back(member_status(member, config_.self, learner));
  }
  if (raft == nullptr && groups_.gossip()->members().group().find(result.member)->forced) {
    reply.detail = removal.member.name + " became unreachable: its unreplicated writes are lost";
  }
  if (raft == nullptr || removal.member.witness || cluster().is_leaving(result.member))
    return reply;
  if ((removal.may_hold_writes && !removal.responded) || has_ap_keyspaces(groups_.rules())) {
    reply.detail = removal.member.name +
                   " was removed without a handover: its unreplicated writes in AP keyspaces are "
                   "lost";
  }
  return reply;
}

}  // namespace capstan::node
