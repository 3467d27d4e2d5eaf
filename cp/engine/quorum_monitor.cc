#include "cp/engine/quorum_monitor.h"

#include "core/util/trace.h"
#include "cp/raft/quorum.h"

namespace capstan::cp {

void QuorumMonitor::tick() {
  const Raft& raft = ctx_.raft;
  const Micros now = ctx_.now.monotonic;
  if (started_at_ < 0) started_at_ = now;
  if (raft.is_leader()) leader_heard_at_ = now;  // its own data is current
  // A leader that is heard has a quorum, or will step down soon.
  if (members_.removed() || has_quorum(raft.config(), [this](MemberId m) { return reaches(m); }) ||
      (!raft.is_leader() && hears_leader())) {
    lost_since_ = -1;
  } else if (!lost()) {
    lost_since_ = now;
    trace(is_forming() ? Level::kInfo : Level::kWarn, is_forming() ? "waiting" : "quorum_lost",
          no_quorum_text());
  }
  const std::size_t reachable = reachable_voters();
  if (raft.leader() || lost()) {
    leaderless_since_ = -1;
  } else if (leaderless_since_ < 0 || reachable > reachable_before_) {
    leaderless_since_ = now;  // a returning voter gives the election a new chance
  }
  reachable_before_ = reachable;
}

bool QuorumMonitor::heard_within(MemberId peer, Micros duration) const {
  const auto at = heard_at_.find(peer);
  return at != heard_at_.end() && ctx_.since(at->second) < duration;
}

std::string QuorumMonitor::voters_heard_within(Micros duration) const {
  std::string out;
  for (const auto& [member, at] : heard_at_) {
    const bool counts = ctx_.raft.config().is_voter(member) && member != ctx_.config.self;
    if (!counts || ctx_.since(at) >= duration) continue;
    out += (out.empty() ? "" : " and ") + members_.name_of(member);
  }
  return out;
}

bool QuorumMonitor::hears_leader() const {
  if (ctx_.raft.is_leader()) return true;
  return ctx_.raft.leader() && leader_heard_at_ >= 0 &&
         ctx_.since(leader_heard_at_) < ctx_.config.election_timeout;
}

bool QuorumMonitor::gives_up_on_leader(Micros since) const {
  constexpr Micros kPatience = 3;  // election timeouts
  return !ctx_.raft.leader() && ctx_.since(since) >= kPatience * ctx_.config.election_timeout;
}

std::size_t QuorumMonitor::reachable_voters() const {
  return static_cast<std::size_t>(std::ranges::count_if(
      ctx_.raft.config().voters, [this](MemberId voter) { return reaches(voter); }));
}

std::string QuorumMonitor::unreachable_voters(std::string_view separator) const {
  std::string out;
  for (const Member& member : ctx_.raft.config().members) {
    if (reaches(member.id) || !ctx_.raft.config().is_voter(member.id)) continue;
    if (!out.empty()) out += separator;
    out += members_.name_of(member.id);
  }
  return out;
}

Refusal QuorumMonitor::refusal(std::string_view advice, Reason otherwise) const {
  if (!lost()) return {otherwise, "refused: " + no_leader_text() + std::string(advice), true};
  // A cluster that has not formed yet has not lost a quorum.
  return {is_forming() ? Reason::kRecovering : Reason::kNoQuorum,
          "refused: " + no_quorum_text() + std::string(advice)};
}

std::string_view QuorumMonitor::read_advice() const {
  return is_forming() ? "" : " Serializable reads still work but may be stale.";
}

std::string QuorumMonitor::reach_text() const {
  return ctx_.config.name + " reaches " + std::to_string(reachable_voters()) + " of " +
         std::to_string(ctx_.raft.config().voters.size()) + " voters";
}

std::string QuorumMonitor::no_quorum_text() const {
  if (is_forming()) {
    const std::string missing = unreachable_voters(",");
    const std::string needed =
        ctx_.raft.is_fresh_from_backup() ? "a majority of restored members" : "every member";
    return "the cluster is not formed yet. The first start requires " + needed + "; " +
           ctx_.config.name + " is waiting for " + (missing.empty() ? "a response" : missing) + ".";
  }
  Micros silent = ctx_.since(started_at());
  for (const auto& [member, at] : heard_at_) {
    if (ctx_.since(at) >= ctx_.config.election_timeout && ctx_.raft.config().is_voter(member)) {
      silent = std::min(silent, ctx_.since(at));
    }
  }
  return "no quorum. " + reach_text() + " (needs " + std::to_string(ctx_.raft.quorum()) + "); " +
         (reachable_voters() == 1 ? "all peers" : "the others") + " unreachable for " +
         seconds_text(silent) + ".";
}

// Either an election is running, or the reachable voters follow an unreachable leader.
std::string QuorumMonitor::no_leader_text() const {
  const std::string others = unreachable_voters(" or ");
  return "no leader. " + reach_text() + ", but has had no leader for " +
         seconds_text(ctx_.since(std::max(leader_heard_at_, started_at()))) + "; " +
         (others.empty() ? "an election is in progress."
                         : others + " may be the leader but is unreachable.");
}

void QuorumMonitor::describe(StatusResult& status) const {
  const Raft& raft = ctx_.raft;
  status.voters = static_cast<int>(raft.config().voters.size());
  status.quorum = static_cast<int>(raft.quorum());
  status.reachable = static_cast<int>(reachable_voters());
  status.alone_for = lost_for();
  for (PeerStatus& peer : status.peers) {
    peer.reachable = reaches(peer.id);
    if (peer.id == ctx_.config.self) {
      peer.last_heard_ago = 0;
      peer.match = raft.log().stable().value;
      continue;
    }
    const auto heard = heard_at_.find(peer.id);
    if (heard != heard_at_.end()) peer.last_heard_ago = ctx_.since(heard->second);
    const auto progress = raft.progress().find(peer.id);
    if (progress != raft.progress().end()) peer.match = progress->second.match.value;
  }
}

}  // namespace capstan::cp
