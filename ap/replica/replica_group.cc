// The others come and go. What a member is, ap/gossip/members.h knows; here it is somebody whose word
// counts for what may be forgotten, and who is told what it lacks.
#include <algorithm>

#include "ap/replica/log_record.h"
#include "ap/replica/replica.h"
#include "ap/wire/mutants.h"
#include "core/storage/incarnation.h"
#include "core/util/hash.h"

namespace capstan::ap {

void Replica::set_group(std::string group, const std::vector<MemberId>& peers) {
  if (group != group_) {
    close_batch();
    group_ = std::move(group);
    group_hash_ = xxh3(group_);
    log_record(RecordType::kMark, mark_of_group(group_), nullptr);
  }
  for (const MemberId id : peers) {
    const auto [at, fresh] = peers_.try_emplace(id);
    if (fresh) at->second.next = next(vector_.of(actor_));  // what came before it pulls
  }
  std::vector<MemberId> gone;
  for (const auto& [id, peer] : peers_) {
    if (std::ranges::find(peers, id) == peers.end()) gone.push_back(id);
  }
  for (const MemberId id : gone) part(id);
}

// Nothing comes of it directly any more; what others took in time they pass on.
void Replica::part(MemberId id) {
  if (pull_ && pull_->peer == id) pull_.reset();
  serves_.erase(id);
  diverged_.erase(id);
  const Actor actor = peers_.at(id).actor;
  drop_held(
      [&](const Actor& origin, const Held& held) { return held.from == id || origin == actor; });
  peers_.erase(id);
}

void Replica::drop_held(const std::function<bool(const Actor&, const Held&)>& which) {
  for (auto origin = pen_.begin(); origin != pen_.end();) {
    std::erase_if(origin->second, [&](const auto& entry) {
      if (!which(origin->first, entry.second)) return false;
      pen_bytes_ -= held_bytes(entry.second.delta);
      return true;
    });
    origin = origin->second.empty() ? pen_.erase(origin) : std::next(origin);
  }
}

bool Replica::receive(MemberId from, const Beat& beat) {
  // First, because a restored node may be unable to use the rest: it may not know the list of
  // retired actors, or may take a restored sender for a retired actor.
  if (peers_.contains(from)) check_usurped(beat.vector, beat.you);
  if (beat.names_more) {
    Beat whole = beat;
    // Who takes this node for one that knows the name is to hear what it knows.
    return !add_past_lives(whole) || receive(from, whole);
  }
  const auto at = peers_.find(from);
  if (at == peers_.end()) return false;
  Peer& peer = at->second;
  const Actor before = peer.actor;
  if (!begins_life(from, peer, beat.actor)) return false;
  // A write made here from now on is later than what any peer has; it matters where a peer has
  // already forgotten the tombstones that a slow clock here would lose to.
  clock_.observe(beat.clock);
  heed(peer, beat);
  // Overtaken by a later one of the same life, which says more.
  if (before == beat.actor && peer.said.vector != beat.vector &&
      peer.said.vector.covers(beat.vector)) {
    return false;
  }
  if (peer.said.vector != beat.vector) peer.covered = false;
  peer.said = {beat.vector, beat.time, beat.group, beat.keeps_back, beat.you};
  acknowledged(peer);
  settle(peer);

  peer.ahead_hash = beat.ahead_hash;
  peer.past_lives = beat.past_lives;
  if (beat.vector == vector_ && beat.ahead_hash == ahead_hash()) {
    const bool differs = beat.digest != digest_.sum();
    if (differs && !diverged_.contains(from)) {
      event(true, "divergence",
            "equal version vectors with different contents: a replica is corrupted");
      diverged_[from] = true;
    } else if (!differs) {
      diverged_.erase(from);
    }
  }
  notice_lag(peer);
  consider_pull();
  end_filling();
  return peer.actor != before;
}

void Replica::peer_heard(MemberId id, bool direct) {
  const auto at = peers_.find(id);
  if (at == peers_.end() || at->second.direct == direct) return;
  Peer& peer = at->second;
  peer.direct = direct;
  if (direct) {
    peer.returned = true;
    peer.lacking.reset();
    // What it missed it will pull; pushing goes on from here.
    close_batch();
    peer.next = next(vector_.of(actor_));
    peer.in_flight.clear();
    peer.in_flight_bytes = 0;
  } else {
    if (pull_ && pull_->peer == id) pull_.reset();
    serves_.erase(id);
  }
}

Beat Replica::beat(MemberId to) const {
  Beat out;
  out.actor = actor_;
  out.vector = durable_.vector;
  out.ahead_hash = durable_.ahead_hash;
  out.digest = durable_.digest;
  out.clock = trusted_stamp();
  const bool all_durable = pending_.empty() && !open_ && ready_.records.empty();
  const std::uint64_t persisted = pending_.empty() ? ready_number_ : pending_.front().first - 1;
  out.time = all_durable ? wall() : durable_.time;
  out.keeps_back = all_durable ? keeps_back_ : durable_.keeps_back;
  out.forgotten = durable_.forgotten;
  // Who reads this takes it that nothing of its past lives is to come any more.
  const auto peer = peers_.find(to);
  if (peer != peers_.end() && (all_durable || persisted >= peer->second.actor_since)) {
    out.you = peer->second.actor;
  }
  out.exposed = sound_ != actor_;
  out.group = durable_.group;
  out.past_lives = durable_.past_lives;
  if (peer != peers_.end() && peer->second.past_lives == out.past_lives) name_past_lives(out);
  return out;
}

Incarnation Replica::last_incarnation(const VersionVector& vector) const {
  Incarnation last = 0;
  for (const auto& [actor, sequence] : vector.entries()) {
    if (actor.node == options_.node) last = actor.incarnation;
  }
  return last;
}

// A peer that knows a higher incarnation of this node ignores the current one, so a node that
// started from an old copy must move above it. Its writes so far keep their dots, and peers pull
// them. A peer can know unissued dots of the current actor only if memory was rolled back too.
void Replica::check_usurped(const VersionVector& seen, const Actor& known_as) {
  if (mutants::reuse_actor || provisional_.is_open()) return;
  const Incarnation highest = std::max({actor_.incarnation, last_incarnation(seen),
                                        known_as.node == actor_.node ? known_as.incarnation : 0});
  if (highest == actor_.incarnation && seen.of(actor_) <= vector_.of(actor_)) return;
  close_batch();
  actor_.incarnation = incarnation_above(highest, rng_.next());
  knows_itself_ = false;
  recent_.clear();
  recent_bytes_ = 0;
  for (auto& [id, peer] : peers_) {
    peer.compared = false;
    peer.next = {1};
    peer.in_flight.clear();
    peer.in_flight_bytes = 0;
  }
  event(true, "actor_usurped",
        "the data directory is outdated: peers know a later start of this node. "
        "Continuing with a new incarnation");
}

// A beat names the actor its member writes as. A new one means that the disk may have lost writes
// of the one before, and that the new life has agreed to things (to forgetting a tombstone) without
// knowing of them: what still comes of them directly must not be taken. Who did take one in time
// has it in its vector, and there it counts. False: the beat itself is from a past life.
bool Replica::begins_life(MemberId id, Peer& peer, const Actor& actor) {
  if (peer.actor == actor) return true;
  if (from_past_life(id, actor)) return false;
  if (peer.actor.node) peer.past.insert(peer.actor);
  peer.actor = actor;
  peer.actor_since = ready_number_ + 1;
  peer.settled = {};
  peer.candidate.reset();
  peer.newest.reset();
  if (pull_ && pull_->peer == id) pull_.reset();
  drop_held([&](const Actor& origin, const Held&) { return from_past_life(id, origin); });
  return true;
}

bool Replica::from_past_life(MemberId from, const Actor& origin) const {
  const auto at = peers_.find(from);
  if (at == peers_.end()) return false;
  const Peer& peer = at->second;
  return peer.past.contains(origin) ||
         (origin.node == peer.actor.node && origin.incarnation < peer.actor.incarnation);
}

bool Replica::met(MemberId id) const {
  const auto at = peers_.find(id);
  return at != peers_.end() && at->second.settled.time != 0 &&
         at->second.settled.group == group_hash_;
}

bool Replica::took_over(MemberId id) const { return met(id) && !peers_.at(id).settled.keeps_back; }

bool Replica::knows_itself() const {
  knows_itself_ = knows_itself_ || (met_all() && !keeps_back_);
  return knows_itself_;
}

// Each has heard of this life, and we have what it had then: nothing that an earlier one wrote can
// still turn up, though a beat from before may. Some of it may lie in buckets that are ahead of the
// vector.
bool Replica::met_all() const {
  return std::ranges::all_of(peers_, [this, ahead = ahead_hash()](const auto& entry) {
    const Peer& peer = entry.second;
    return peer.settled.you == actor_ && (peer.ahead_hash == 0 || peer.ahead_hash == ahead);
  });
}

VersionVector Replica::held_by(MemberId peer) const {
  const auto at = peers_.find(peer);
  return at == peers_.end() ? VersionVector{} : at->second.said.vector;
}

std::optional<std::uint64_t> Replica::keys_lacked_by(MemberId peer) const {
  constexpr std::uint64_t kExactMax = 10'000;
  const VersionVector held = held_by(peer);
  if (!held.covers(trimmed_)) return std::nullopt;
  return index_.count_missing(held, kExactMax);
}

int Replica::holders(const Dot& dot) const {
  const auto holds = [&](const auto& entry) { return entry.second.said.vector.covers(dot); };
  return static_cast<int>(std::ranges::count_if(peers_, holds)) +
         (durable_.vector.covers(dot) ? 1 : 0);
}

}  // namespace capstan::ap
