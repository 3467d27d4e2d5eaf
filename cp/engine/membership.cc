#include "cp/engine/membership.h"

#include <algorithm>
#include <utility>

#include "core/util/check.h"
#include "core/util/trace.h"
#include "cp/raft/mutants.h"
#include "cp/raft/quorum.h"

namespace capstan::cp {

Membership::Membership(const Context& ctx) : ctx_(ctx) {
  for (const Member& member : ctx.config.members) names_[member.id] = member.name;
}

bool Membership::refresh() {
  if (ctx_.raft.config_version() == version_) return false;
  version_ = ctx_.raft.config_version();
  peers_.clear();
  witnesses_.clear();
  for (const Member& member : linked()) {
    if (member.witness) witnesses_.insert(member.id);
    std::string& name = names_[member.id];
    if (!member.name.empty()) name = member.name;
    if (name.empty()) name = id_text(member.id);
    if (member.id != ctx_.config.self) peers_.push_back(member.id);
  }
  return true;
}

bool Membership::detect_removal() {
  const Raft& raft = ctx_.raft;
  if (removed_ || !raft.config().was_removed(raft.self()) || raft.config_index() > raft.commit()) {
    return false;
  }
  removed_ = true;
  peers_.clear();
  trace(Level::kError, "removed", removed_text());
  return true;
}

void Membership::greet(MemberId peer) const {
  Hello hello = ctx_.raft.hello_to(peer);
  hello.disk_full = !ctx_.disk.writes_allowed();
  ctx_.send(peer, std::move(hello));
}

void Membership::greet_all() const {
  if (removed_) CAPSTAN_ASSERT(peers_.empty());
  for (MemberId peer : peers_) greet(peer);
  // A member that was started with an old list may have a leader that is not on it.
  const MemberId leader = ctx_.raft.leader();
  if (!leader || leader == ctx_.config.self) return;
  if (std::ranges::find(peers_, leader) == peers_.end()) greet(leader);
}

void Membership::on_hello(MemberId from, const Hello& hello) {
  // A restarted peer must see its mark before it sees a vote.
  if (std::exchange(peer_starts_[from], hello.own.nonce) != hello.own.nonce) greet(from);
}

bool Membership::accepts(MemberId from, const Hello& hello) {
  constexpr int kLateHellosMax = 2;
  LinkDisk& disk = link_disks_[from];
  const bool differs = disk.id && disk.id != hello.life.node;
  if (differs && ++disk.contradictions <= kLateHellosMax) {
    return Mutants::on(Mutant::kLateHelloReplacesDisk);
  }
  disk = {hello.life.node};
  return true;
}

// The log does not name this member during a replay, or before its addition has arrived. The
// configured members count as well until then.
std::vector<Member> Membership::linked() const {
  if (removed_) return {};
  std::vector<Member> out = ctx_.raft.linked();
  const Config& newest = ctx_.raft.config();
  if (newest.is_member(ctx_.config.self) || newest.was_removed(ctx_.config.self)) return out;
  for (const Member& member : ctx_.config.members) {
    const bool known = std::ranges::find(out, member.id, &Member::id) != out.end();
    if (!known && !newest.was_removed(member.id)) out.push_back(member);
  }
  return out;
}

const std::string& Membership::name_of(MemberId member) const {
  static const std::string kUnknown;
  const auto at = names_.find(member);
  return at == names_.end() ? kUnknown : at->second;
}

bool Membership::is_caught_up(MemberId member) const {
  constexpr std::uint64_t kLagMax = 1000;  // entries
  const Raft& raft = ctx_.raft;
  const auto at = raft.progress().find(member);
  return at != raft.progress().end() && raft.hears(member) &&
         at->second.state == Progress::State::kReplicate &&
         at->second.match.value + kLagMax >= raft.log().last_index().value;
}

bool Membership::quorum_needs(MemberId member) const {
  const Raft& raft = ctx_.raft;
  return raft.config().is_voter(member) && !has_quorum(raft.config(), [&](MemberId voter) {
           if (voter == raft.self()) return true;
           return voter != member && raft.hears(voter) &&
                  raft.progress().at(voter).state != Progress::State::kSnapshot;
         });
}

std::string Membership::removed_text() const {
  return ctx_.config.name +
         " was removed from the cluster and should be stopped. To rejoin, add it again and start "
         "it with a new data directory. Keep the old one until the cluster is known to hold all "
         "its data.";
}

Refusal Membership::witness_refusal() const {
  std::string others;
  for (const Member& member : ctx_.raft.config().members) {
    if (member.witness || ctx_.raft.config().is_learner(member.id)) continue;
    others += (others.empty() ? "" : " or ") + name_of(member.id);
    if (!member.client_urls.empty()) others += " (" + member.client_urls.front() + ")";
  }
  return safe_to_retry(Reason::kWitness,
                       ctx_.config.name + " is a witness and stores no data. Use " + others + ".");
}

}  // namespace capstan::cp
