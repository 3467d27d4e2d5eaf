// Tracks the writes that a replica makes before it knows its peers' tombstone GC horizon (I9 in
// ap/replica/replica.h). Such writes are called exposed.
//
// A tombstone is collected once every member has reported it durable. A wiped or restored disk
// breaks that promise, and it looks like an intact disk after a crash. If the replica's clock is
// behind, its new writes are older than deletes that it once agreed to collect. Such a write would
// lose where the tombstone remains and win where it is gone, although the vectors are equal.
//
//   exposed    Writes are exposed until a heartbeat arrives from one peer that is not exposed
//              itself, or from all peers (as on a first start). The HLC then exceeds such deletes.
//   held back  A peer gets exposed writes only after its heartbeat names the current actor. That
//              actor has agreed to each delete that the peer collects from then on.
//   checked    The same heartbeat carries the peer's latest collected delete. TimestampRepair
//              rewrites the exposed writes that are not later and that the peer has not seen.
//
// If the clocks agree, nothing is rewritten: a collected delete precedes the loss of the disk, and
// thus every write since.
#pragma once

#include <cstddef>
#include <set>
#include <string>
#include <vector>

#include "ap/replica/cell_store.h"
#include "ap/replica/provisional_writes.h"

namespace capstan::ap {

class ExposedWrites {
 public:
  explicit ExposedWrites(const ProvisionalWrites& provisional) : provisional_(provisional) {}
  void restore(const SavedState& state);
  void save(SavedState& state) const;

  // Takes every local write, and ignores those of the sound actor.
  void add(const LwwTag& tag);
  const VersionVector& dots() const { return dots_; }
  void clear();
  // The actor whose new writes are no longer exposed.
  const Actor& sound_actor() const { return sound_; }
  void set_sound_actor(const Actor& actor) { sound_ = actor; }

  // Whether the peer must not get any data yet. Provisional writes block all peers.
  bool held_back_from(MemberId peer) const {
    return provisional_.any() || (!dots_.empty() && !is_checked(peer));
  }
  bool may_precede(Stamp horizon) const { return !dots_.empty() && earliest_ <= horizon; }
  // The keys that must be rewritten before the sender of `beat` gets them.
  //   cost  one pass over the unstable exposed writes, and only if the clock was behind
  std::vector<std::string> older_than_horizon(const Beat& beat, const CellStore& cells) const;
  bool is_checked(MemberId peer) const { return checked_.contains(peer); }
  // Returns true if this was the last of `peer_count` peers and has released exposed writes.
  bool mark_checked(MemberId peer, std::size_t peer_count);
  void remove_peer(MemberId peer) { checked_.erase(peer); }
  // Every peer must be checked again for a new actor.
  void actor_changed() { checked_.clear(); }

 private:
  const ProvisionalWrites& provisional_;
  VersionVector dots_;
  Stamp earliest_;  // of dots_
  Actor sound_;
  std::set<MemberId> checked_;
};

}  // namespace capstan::ap
