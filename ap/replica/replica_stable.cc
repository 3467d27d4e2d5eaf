// Stability: what every member has, and nothing concurrent with it can still come from anywhere.
//
//   member j said in a beat: "I durably have V_j"   and   our vector, durably, covers V_j
//   and it knows the same members
//
// Both halves are needed for a tombstone T in V_j. The first: nobody can ask for what T deleted.
// The second: whatever j wrote before it knew of T is in V_j, so it has met T here; what j wrote
// later knew T. Stable is the intersection of the V_j, ours included. What is trimmed goes into
// trimmed_; a peer that does not cover it (a restored disk) is given whole buckets.
#include <algorithm>
#include <utility>

#include "ap/replica/replica.h"
#include "ap/wire/mutants.h"
#include "core/util/check.h"

namespace capstan::ap {
namespace {

constexpr std::size_t kCollectMax = 16384;  // entries a round, so that no turn gets long

}  // namespace

// Keeps the newest claim that is covered, durably, since peers read off our beats what we have met;
// and one that waits to be: under load our vector always trails a peer's newest, but it soon covers
// the one before. The newest is kept behind it, since at rest a peer seldom repeats itself.
void Replica::settle(Peer& peer) {
  if (mutants::gc_ack_only) {
    peer.settled = peer.said;
    return;
  }
  settle_candidate(peer);
  // Who does not know the same members may have agreed without one that we have yet to hear of.
  if (peer.said.group != durable_.group && !mutants::other_group) return;
  if (durable_.vector.covers(peer.said.vector)) {
    peer.settled = peer.said;
    peer.candidate.reset();
    peer.newest.reset();
  } else if (!peer.candidate) {
    peer.candidate = peer.said;
  } else {
    peer.newest = peer.said;
  }
}

void Replica::settle_candidate(Peer& peer) {
  if (!peer.candidate || !durable_.vector.covers(peer.candidate->vector)) return;
  peer.settled = std::move(*peer.candidate);
  peer.candidate = std::exchange(peer.newest, std::nullopt);
  settle_candidate(peer);
}

VersionVector Replica::stable() const {
  if (mutants::gc_unsafe) return vector_;
  VersionVector out = durable_.vector;
  for (const auto& [id, peer] : peers_) out.meet(peer.settled.vector);
  return out;
}

Micros Replica::complete_until() const {
  Micros time = wall();
  for (const auto& [id, peer] : peers_) time = std::min(time, peer.settled.time);
  return time;
}

void Replica::collect() {
  for (const auto& [id, session] : serves_) {
    if (session.request.full) return;  // it relies on the index from its start on
  }
  for (auto& [id, peer] : peers_) settle_candidate(peer);
  // What a damaged copy brings back is measured against what others have, and have taken away.
  const auto keeps_back = [](const auto& entry) { return entry.second.settled.keeps_back; };
  if (keeps_back_ || std::ranges::any_of(peers_, keeps_back)) return;
  // First the horizon, then what lies below it. The horizon may be higher, learned from a peer;
  // what this node may forget is only what it knows to be stable itself.
  const VersionVector upto = stable();
  trimmed_.join(upto);
  index_.trim(upto, kCollectMax, [&](Bucket bucket, const Dot& dot, const std::string& key) {
    forget_gone(bucket, dot, key, upto);
  });
}

// Lets go of what is gone in a cell, once all of its dots are stable: one of them is the delete or
// the reset that everybody must have.
void Replica::forget_gone(Bucket bucket, const Dot& dot, const std::string& key,
                          const VersionVector& stable) {
  const std::optional<Cell> cell = load(key);
  if (!cell) return;
  bool all = true, has = false;
  cell->each_dot([&](const Dot& one) {
    all = all && stable.covers(one);
    has |= one == dot;
  });
  if ((!all && !mutants::gc_slot_early) || !has) return;
  Cell rest = *cell;
  if (rest.deletes) {
    // In beats at once: what is durable here covers all that any member had when it agreed.
    forgotten_ = std::max(forgotten_, rest.tag.stamp);
    durable_.forgotten = std::max(durable_.forgotten, rest.tag.stamp);
    books_.collected(key, rest.tag);
    rest.tag = {};
    rest.deletes = false;
  }
  rest.counter.drop([&](const CounterSlot& slot) {
    if (!slot.live()) books_.merged(slot.dot());
    return !slot.live();
  });
  rest.siblings.drop([&](const Sibling& one) {
    if (!one.value) books_.merged(one.dot);
    return !one.value;
  });
  if (rest.empty()) return erase(bucket, key, *cell);
  // What people see of it is the same.
  table_.put(Space::kCell, key, encode_cell(rest));
}

}  // namespace capstan::ap
