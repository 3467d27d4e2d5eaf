#include "node/lifecycle/backlog.h"

#include <algorithm>
#include <tuple>
#include <utility>

#include "core/util/check.h"
#include "node/lifecycle/mutants.h"

namespace capstan::node {
namespace {

using PresenceSide = Presence::Side;

constexpr int kBacklogRoundsMax = 3;
constexpr Micros kShortBacklogRound = kSecond;
// The links of a heal do not open together. A node keeps its rank until all have had their turn.
constexpr Micros kHealDuration = 2 * kSecond;
// A node that has missed the creation of a keyspace needs the Raft log to open it.
constexpr Micros kUnknownStoreWait = 5 * kSecond;
// A peer that accepts no replication cannot take part in a restoration.
constexpr Micros kRestorationWait = 30 * kSecond;

std::uint64_t durable_writes(const std::vector<ReplicaFacts>& replicas) {
  std::uint64_t sum = 0;
  for (const ReplicaFacts& own : replicas) sum += VersionVector().lacks(*own.held);
  return sum;
}

}  // namespace

// ---- Inputs -------------------------------------------------------------------------------------

void Backlog::store_opened(GroupId store, bool is_start) {
  newest_store_ = std::max(newest_store_.value_or(store), store);
  has_stores_ = true;
  const auto has_reported = [store](const auto& at) { return at.second.targets.contains(store); };
  if (is_start) {
    searches_stores_.is_due = true;
    begin_return(0);
  } else if (!is_returning() && std::ranges::any_of(peers_, has_reported) &&
             !mutants::missed_keyspace_ready) {
    begin_return(0);
  }
}

void Backlog::connected(MemberId peer, std::optional<Presence> theirs, bool is_start) {
  peers_[peer] = {theirs.value_or(Presence{PresenceSide::kMajority})};
  if (is_start && !is_returning()) begin_return(0);
}

// A peer can lose writes that it has reported, so a later report can lower the target.
void Backlog::take(MemberId from, const std::vector<ReplicaReport>& reports) {
  const auto found = peers_.find(from);
  if (found == peers_.end() || !is_returning()) return;
  Peer& peer = found->second;
  peer.has_answered = true;
  const std::map<GroupId, VersionVector> earlier = std::exchange(peer.targets, {});
  for (const ReplicaReport& report : reports) {
    if (!report.filled) continue;
    VersionVector& target = peer.targets[report.store] = report.held;
    const auto first = earlier.find(report.store);
    if (first != earlier.end() && !mutants::backlog_target_moves) target.meet(first->second);
  }
}

// ---- A step -------------------------------------------------------------------------------------

// A node that had no link before the pause learns of a heal as it would without one.
bool Backlog::has_paused(Micros now) const {
  return has_sources_ && now - now_ >= kBrief && !mutants::pause_unnoticed;
}

void Backlog::pass(Micros now) {
  if (has_paused(now)) {
    if (presence_.side == PresenceSide::kMajority) left_majority_at_ = now_;
    searches_members_.is_due = searches_stores_.is_due = true;
    begin_return(0);
  }
  now_ = now;
  for (Search* search : {&searches_members_, &searches_stores_}) {
    if (search->is_due) *search = {false, now + kSearch};
  }
}

void Backlog::begin_return(Micros tolerated_until) {
  presence_.side = PresenceSide::kReturning;
  tolerated_until_ = tolerated_until;
  has_met_majority_ = false;
  rounds_ = 1;
  restores_since_.reset();
  begin_round();
}

void Backlog::begin_round() {
  for (auto& [member, peer] : peers_) peer = {peer.presence, peer.is_new};
  lack_ = {};
  lacks_since_.reset();
}

bool Backlog::outranks(MemberId peer, const Presence& theirs) const {
  if (mutants::heal_unnoticed || theirs.side == PresenceSide::kReturning) return false;
  if (mutants::both_sides_wait) return true;
  return presence_.side == PresenceSide::kMinority &&  // B1
         std::tuple(theirs.side, theirs.writes, self_) >
             std::tuple(presence_.side, presence_.writes, peer);  // B2
}

bool Backlog::has_backlog_of(const ReplicaFill::Source& source,
                             const std::vector<ReplicaFacts>& replicas) {
  Peer& peer = peers_.at(source.member);
  if (source.reports && !peer.has_answered) return false;
  const bool searches = now_ < searches_stores_.until;
  bool is_compared = true;
  std::uint64_t missing = 0;
  for (const ReplicaFacts& own : replicas) {
    const auto claim = std::ranges::find(own.peers, source.member, &ReplicaFacts::Peer::member);
    if (own.retired || claim == own.peers.end()) continue;
    if (const auto target = peer.targets.find(own.store); target != peer.targets.end()) {
      missing += mutants::backlog_ignored ? 0 : own.held->lacks(target->second);
    } else if (!source.reports && claim->disk) {
      is_compared = is_compared && claim->synced;
    } else {
      is_compared = is_compared && !searches;
    }
  }
  if (missing > lack_.writes) lack_ = {source.member, missing};

  if (!peer.answered_at) peer.answered_at = now_;
  const bool has_unknown_store = std::ranges::any_of(peer.targets, [this](const auto& at) {
    return at.first > newest_store_ && !at.second.empty();
  });
  if (has_unknown_store && now_ - *peer.answered_at < kUnknownStoreWait &&
      !mutants::missed_keyspace_ready) {
    awaits_store_ = true;
    return false;
  }
  return is_compared && missing == 0;
}

void Backlog::update(const std::vector<ReplicaFill::Source>& sources,
                     const std::vector<ReplicaFacts>& replicas) {
  has_stores_ = std::ranges::any_of(replicas, [](const ReplicaFacts& own) { return !own.retired; });
  presence_.writes = durable_writes(replicas);
  std::size_t connected = 0;
  for (const ReplicaFill::Source& source : sources) {
    CAPSTAN_ASSERT(source.connected == peers_.contains(source.member));
    if (!source.connected) continue;
    ++connected;
    Peer& peer = peers_.at(source.member);
    if (!std::exchange(peer.is_new, false)) continue;
    if (!is_returning() && outranks(source.member, peer.presence)) {
      const bool is_brief = left_majority_at_ && now_ - *left_majority_at_ < kBrief;
      begin_return(is_brief && !mutants::brief_stall_unready ? now_ + kBrief : 0);
      if (!is_brief) searches_members_.until = now_ + kSearch;
    }
    has_met_majority_ = has_met_majority_ || peer.presence.side == PresenceSide::kMajority;
  }
  has_sources_ = connected > 0;
  const bool reaches_all = connected == sources.size();
  if (2 * (connected + 1) <= sources.size() + 1) {
    reaches_majority_since_.reset();
  } else if (!reaches_majority_since_) {
    reaches_majority_since_ = now_;
  }

  bool is_current = reaches_all;
  if (is_returning()) {
    // A stall can close all links for a moment.
    if (lack_.writes > 0 && !has_sources_ && !mutants::lost_link_ends_backlog) {
      searches_members_.until = std::max(searches_members_.until, now_ + kBrief);
    }
    lack_ = {};
    awaits_store_ = false;
    is_current = is_current || has_met_majority_;
    bool is_done = reaches_all || now_ >= searches_members_.until;  // B3
    for (const ReplicaFill::Source& source : sources) {
      if (source.connected && !has_backlog_of(source, replicas)) is_done = false;
    }
    if (lack_.writes > 0 && !lacks_since_) lacks_since_ = now_;
    if (!is_done) return;
    if (has_sources_ && std::ranges::any_of(replicas, &ReplicaFacts::exchanges_contents) &&
        !mutants::restoration_not_awaited) {
      if (!restores_since_) restores_since_ = now_;
      if (now_ - *restores_since_ < kRestorationWait) return;
    }
    if (has_sources_ && lacks_since_ && now_ - *lacks_since_ >= kShortBacklogRound &&
        rounds_ < kBacklogRoundsMax && !mutants::backlog_single_round) {
      ++rounds_;
      return begin_round();
    }
    searches_members_ = searches_stores_ = {};
  }
  const bool was_majority = presence_.side == PresenceSide::kMajority;
  const bool is_majority =
      reaches_majority_since_ &&
      (was_majority || is_current || now_ - *reaches_majority_since_ >= kHealDuration);
  if (was_majority && !is_majority) left_majority_at_ = now_;
  presence_.side = is_majority ? PresenceSide::kMajority : PresenceSide::kMinority;
}

// ---- Decisions ----------------------------------------------------------------------------------

std::optional<Backlog::Lack> Backlog::lack(Micros now) const {
  if (has_stores_ && has_paused(now)) return Lack();
  const bool waits = is_returning() && (has_stores_ || awaits_store_) && now >= tolerated_until_;
  return waits ? std::optional(lack_) : std::nullopt;
}

}  // namespace capstan::node
