// Decides which writes are causally stable, and owns the tombstone GC horizon (I7 in
// ap/replica/replica.h). A write is stable if every member has it and no concurrent write can
// still arrive.
//
// The claim of member j, "I durably have V_j", is settled once the local durable vector covers V_j
// and j knows the same membership. A tombstone T in V_j needs both halves. Since j has T, j cannot
// ask for the deleted value. Since V_j is covered, each write that j made before it saw T has been
// merged with T here. The stable vector is the intersection of all settled claims and the local
// durable vector.
//
// Invariant: trimmed() and forgotten() only grow.
#pragma once

#include <map>
#include <optional>

#include "ap/replica/causal_state.h"
#include "ap/replica/cell_store.h"
#include "ap/replica/journal.h"
#include "ap/replica/peer_table.h"
#include "crdt/expiry_context.h"

namespace capstan::ap {

class Stability {
 public:
  Stability(Journal& journal, const PeerTable& peers, CausalState& causal, CellStore& cells)
      : journal_(journal), peers_(peers), causal_(causal), cells_(cells) {}

  // Adds a peer, or discards the claims of its previous actor.
  void reset_peer(MemberId peer) { claims_[peer] = {}; }
  void remove_peer(MemberId peer) {
    disk_left(peer);
    claims_.erase(peer);
  }
  // The peer was removed, or has a new disk. Another peer may have received its last writes since
  // that one's claim, so the old claims make nothing more stable.
  void disk_left(MemberId peer);
  void add_claim(MemberId peer, const Claim& claim);
  // The peer's settled claim if it was made with the current membership, or null.
  const Claim* settled(MemberId peer) const;
  // Whether every peer knows the current actor, and this replica has all that they had then.
  bool synced_with_all() const;

  VersionVector stable() const;
  // This replica has every write that any member accepted before this time, by its own clock.
  Micros complete_until() const;
  // The compact form of `seen`, to be stored with a key.
  ExpiryContext context_of(const VersionVector& seen) const;
  // Garbage-collects stable tombstones, up to `limit`. `salvaging`: see Rebuild::has_salvage().
  void collect(bool salvaging, const std::optional<VersionVector>& limit = {});
  // What the last call of collect() has found stable. It is empty if garbage had to stay.
  const VersionVector& collectable() const { return collectable_; }
  // Takes the timestamp of a register that was collected within collectable().
  void raise_forgotten(Stamp stamp);

  // The dots that have left the change index. A peer that lacks one needs a full sync. (I8)
  const VersionVector& trimmed() const { return trimmed_; }
  // The timestamp of the latest collected tombstone.
  Stamp forgotten() const { return forgotten_; }
  Stamp forgotten_by(MemberId peer) const { return peers_.at(peer).forgotten; }
  void raise_horizon(const VersionVector& trimmed, Stamp forgotten);

  // Whether no member is known to write as `actor`.
  bool is_retired(const Actor& actor) const;
  // Updates the list of retired actors whose writes all members have (ap/replica/past_lives.h).
  void list_retired();

 private:
  // Under load, the local vector always trails a peer's newest claim, but soon covers an older one.
  // That is the candidate. The newest claim is kept too, because an idle peer seldom repeats it.
  struct Claims {
    Claim settled;
    std::optional<Claim> candidate, newest;
  };
  void settle_candidates(Claims& claims) const;

  Journal& journal_;
  const PeerTable& peers_;
  CausalState& causal_;
  CellStore& cells_;
  std::map<MemberId, Claims> claims_;
  VersionVector trimmed_, collectable_;
  Stamp forgotten_;
};

}  // namespace capstan::ap
