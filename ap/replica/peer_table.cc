#include "ap/replica/peer_table.h"

#include <algorithm>
#include <utility>

#include "core/util/check.h"
#include "core/util/hash.h"

namespace capstan::ap {

void PeerTable::remove(MemberId id) {
  peers_.erase(id);
  diverged_.erase(id);
}

const PeerTable::Peer* PeerTable::find(MemberId id) const {
  const auto at = peers_.find(id);
  return at == peers_.end() ? nullptr : &at->second;
}

void PeerTable::set_group(std::string group) {
  group_ = std::move(group);
  group_hash_ = group_.empty() ? 0 : xxh3(group_);
}

bool PeerTable::set_reachable(MemberId id, bool reachable) {
  const auto at = peers_.find(id);
  return at != peers_.end() && std::exchange(at->second.reachable, reachable) != reachable;
}

bool PeerTable::accept_actor(MemberId id, const Actor& actor, std::uint64_t ready_number) {
  Peer& peer = peers_.at(id);
  if (peer.actor != actor) {
    if (is_earlier_actor(id, actor)) {
      if (std::exchange(peer.refused_actor, actor) != actor) peer.refused_beats = 0;
      ++peer.refused_beats;
      return false;
    }
    if (peer.actor.node) peer.earlier_actors.insert(peer.actor);
    peer.actor = actor;
    peer.actor_since = ready_number;
  }
  peer.heard = true;
  peer.refused_beats = 0;
  return true;
}

std::optional<Actor> PeerTable::displaced_actor(MemberId id) const {
  constexpr std::uint64_t kLateBeatsMax = 8;
  const Peer& peer = at(id);
  const bool runs =
      peer.refused_beats > kLateBeatsMax && peer.refused_actor.node != peer.actor.node;
  return runs ? std::optional(peer.refused_actor) : std::nullopt;
}

bool PeerTable::is_overtaken(MemberId id, const Beat& beat) const {
  const VersionVector& known = at(id).claim.vector;
  return known != beat.vector && known.covers(beat.vector);
}

void PeerTable::record(MemberId id, const Beat& beat) {
  Peer& peer = peers_.at(id);
  CAPSTAN_ASSERT(peer.actor == beat.actor);
  peer.claim = {beat.vector, beat.time,      beat.group,       beat.keeps_back,
                beat.you,    beat.conflicts, beat.excludes_you};
  peer.ahead_hash = beat.ahead_hash;
  peer.past_lives = beat.past_lives;
  peer.forgotten = beat.forgotten;
  peer.zone = beat.zone;
  peer.sources = beat.sources;
}

void PeerTable::correct_vector(MemberId id, const VersionVector& vector) {
  peers_.at(id).claim.vector = vector;
}

bool PeerTable::note_digest(MemberId id, bool differs) {
  if (!differs) diverged_.erase(id);
  return differs && diverged_.insert(id).second;
}

bool PeerTable::is_earlier_actor(MemberId id, const Actor& actor) const {
  const Peer* peer = find(id);
  return peer != nullptr &&
         (peer->earlier_actors.contains(actor) ||
          (actor.node == peer->actor.node && actor.incarnation < peer->actor.incarnation));
}

std::optional<MemberId> PeerTable::member_of(const Actor& actor) const {
  for (const auto& [id, peer] : peers_) {
    if (peer.actor == actor) return id;
  }
  return std::nullopt;
}

bool PeerTable::has_node(NodeId node) const {
  return std::ranges::any_of(peers_, [&](const auto& at) { return at.second.actor.node == node; });
}

bool PeerTable::all_heard() const {
  return std::ranges::all_of(peers_, [](const auto& at) { return at.second.heard; });
}

bool PeerTable::all_know_retired(std::uint64_t name) const {
  return std::ranges::all_of(peers_, [&](const auto& at) { return at.second.past_lives == name; });
}

bool PeerTable::reachable_cover(const VersionVector& vector) const {
  return std::ranges::all_of(peers_, [&](const auto& at) {
    return !at.second.reachable || at.second.claim.vector.covers(vector);
  });
}

int PeerTable::holders(const Dot& dot) const {
  const auto holds = [&](const auto& at) { return at.second.claim.vector.covers(dot); };
  return static_cast<int>(std::ranges::count_if(peers_, holds));
}

}  // namespace capstan::ap
