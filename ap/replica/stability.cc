#include "ap/replica/stability.h"

#include <algorithm>
#include <utility>

#include "ap/replica/log_record.h"
#include "ap/wire/mutants.h"
#include "core/util/check.h"

namespace capstan::ap {

// A claim must be covered durably, because the peers learn from heartbeats what was merged here.
void Stability::add_claim(MemberId peer, const Claim& claim) {
  Claims& claims = claims_.at(peer);
  if (mutants::gc_ack_only) {
    claims.settled = claim;
    return;
  }
  settle_candidates(claims);
  // A peer with another membership may know a member that this replica does not.
  const bool agrees = claim.group == journal_.durable().group && claim.group == peers_.group_hash();
  if (!agrees && !mutants::other_group) return;
  if (journal_.durable().vector.covers(claim.vector)) {
    claims.settled = claim;
    claims.candidate.reset();
    claims.newest.reset();
  } else {
    (claims.candidate ? claims.newest : claims.candidate) = claim;
  }
}

void Stability::disk_left(MemberId peer) {
  if (mutants::claims_outlast_disk) return;
  const Claim last = claims_.at(peer).settled;
  for (auto& [other, claims] : claims_) {
    claims.settled.vector.meet(last.vector);
    claims.settled.time = std::min(claims.settled.time, last.time);
    claims.candidate = claims.newest = std::nullopt;
  }
}

void Stability::settle_candidates(Claims& claims) const {
  while (claims.candidate && journal_.durable().vector.covers(claims.candidate->vector)) {
    claims.settled = std::move(*claims.candidate);
    claims.candidate = std::exchange(claims.newest, std::nullopt);
  }
}

const Claim* Stability::settled(MemberId peer) const {
  const auto at = claims_.find(peer);
  if (at == claims_.end()) return nullptr;
  const Claim& claim = at->second.settled;
  return claim.time != 0 && claim.group == peers_.group_hash() ? &claim : nullptr;
}

// No write of an earlier local actor can then arrive, although an older heartbeat can. A peer may
// hold such writes in buckets that are ahead of its vector.
bool Stability::synced_with_all() const {
  return std::ranges::all_of(claims_, [this, ahead = causal_.ahead_hash()](const auto& at) {
    const std::uint64_t theirs = peers_.at(at.first).ahead_hash;
    return at.second.settled.you == causal_.actor() && (theirs == 0 || theirs == ahead);
  });
}

VersionVector Stability::stable() const {
  if (mutants::gc_unsafe) return causal_.vector();
  VersionVector out = journal_.durable().vector;
  for (const auto& [peer, claims] : claims_) out.meet(claims.settled.vector);
  return out;
}

Micros Stability::complete_until() const {
  Micros time = causal_.time().now;
  // A member with salvaged rows has yet to publish some of its earlier writes.
  for (const auto& [peer, claims] : claims_) {
    time = std::min(time, claims.settled.pauses_collection() ? 0 : claims.settled.time);
  }
  return time;
}

// A write is trimmed only after all that any member held at that time has arrived.
ExpiryContext Stability::context_of(const VersionVector& seen) const {
  if (mutants::earlier_incarnations_assumed) return ExpiryContext::of(seen, seen, seen);
  return ExpiryContext::of(seen, causal_.joined_vector(), trimmed_);
}

void Stability::collect(bool salvaging, const std::optional<VersionVector>& limit) {
  CAPSTAN_ASSERT(claims_.size() == peers_.all().size());
  for (auto& [peer, claims] : claims_) settle_candidates(claims);
  // A rebuilt replica compares its salvaged cells with the others' values and tombstones.
  const auto pauses = [](const auto& at) { return at.second.settled.pauses_collection(); };
  collectable_ = {};
  if (salvaging || std::ranges::any_of(claims_, pauses)) return;
  // A peer may have raised the horizon further, but only what is known here to be stable can go.
  collectable_ = stable();
  if (limit) collectable_.meet(*limit);
  const Stamp latest = cells_.collect(collectable_);
  trimmed_.join(collectable_);
  raise_forgotten(latest);
}

// The durable state already covers all that any member had when it agreed to the collection.
void Stability::raise_forgotten(Stamp stamp) {
  forgotten_ = std::max(forgotten_, stamp);
  journal_.raise_forgotten(stamp);
}

void Stability::raise_horizon(const VersionVector& trimmed, Stamp forgotten) {
  trimmed_.join(trimmed);
  forgotten_ = std::max(forgotten_, forgotten);
}

bool Stability::is_retired(const Actor& actor) const {
  return actor != causal_.actor() && !peers_.member_of(actor);
}

void Stability::list_retired() {
  if (!peers_.all_heard()) return;  // the current actors are not all known
  VersionVector list;
  for (const auto& [actor, sequence] : trimmed_.entries()) {
    if (is_retired(actor) && causal_.vector().of(actor) == sequence) list.raise(actor, sequence);
  }
  if (causal_.retired().learn(list)) journal_.log_mark(mark_past_lives(list));
}

}  // namespace capstan::ap
