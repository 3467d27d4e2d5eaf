// The other members of the replica group, and what each reported in its latest heartbeat.
// ap/gossip/members.h decides the membership.
//
// A new actor in a heartbeat means that the peer has restarted. Its disk may have lost writes of
// the previous actor, and the new one may have agreed to collect tombstones without knowing them.
// Late messages of the previous actor are therefore refused. A replica that accepted such a write
// in time has it in its version vector, and passes it on from there.
//
// Two disks of one member have no order, so the refused actor can be the one that runs. Its
// heartbeats then keep arriving, and it is told to take a new incarnation.
//
// Invariant: a peer never returns to an earlier actor.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "ap/wire/message.h"

namespace capstan::ap {

// The durable state that a peer reports. The fields are those of Beat.
struct Claim {
  VersionVector vector;
  Micros time = 0;
  std::uint64_t group = 0;
  bool keeps_back = false;
  Actor you;
  ConflictSummary conflicts = {};
  bool excludes_you = false;

  bool pauses_collection() const { return keeps_back || excludes_you; }
};

class PeerTable {
 public:
  struct Peer {
    bool reachable = false;
    bool heard = false;  // since this replica started
    Actor actor;
    // The Ready number by which all that was accepted from its earlier actors is durable.
    std::uint64_t actor_since = 0;
    std::set<Actor> earlier_actors;
    // The last heartbeats in a row that came from one earlier actor.
    Actor refused_actor;
    std::uint64_t refused_beats = 0;
    Claim claim;
    std::uint64_t ahead_hash = 0, past_lives = 0;  // as in Beat
    Stamp forgotten;                               // its GC horizon
    std::string zone;                              // as in Beat
    std::vector<MemberId> sources;
  };

  // Returns false if the peer is known already.
  bool add(MemberId id) { return peers_.try_emplace(id).second; }
  void remove(MemberId id);
  const std::map<MemberId, Peer>& all() const { return peers_; }
  const Peer& at(MemberId id) const { return peers_.at(id); }
  const Peer* find(MemberId id) const;

  // The encoded membership (ap/wire/group.h). Its hash is 0 while there is none.
  void set_group(std::string group);
  const std::string& group() const { return group_; }
  std::uint64_t group_hash() const { return group_hash_; }

  // Returns whether this changes the state of a known peer.
  bool set_reachable(MemberId id, bool reachable);
  // Takes the actor of a heartbeat. Returns false for an earlier actor.
  bool accept_actor(MemberId id, const Actor& actor, std::uint64_t ready_number);
  // An earlier actor on another disk that still sends heartbeats, while the current one is silent.
  std::optional<Actor> displaced_actor(MemberId id) const;
  // Whether a later heartbeat of the same actor has arrived first.
  bool is_overtaken(MemberId id, const Beat& beat) const;
  void record(MemberId id, const Beat& beat);
  // A sync has shown the peer's current vector. It is lower if the peer lost the end of its WAL.
  void correct_vector(MemberId id, const VersionVector& vector);
  // Takes a comparison of digests at equal vectors. Returns true for a new divergence.
  bool note_digest(MemberId id, bool differs);
  bool any_diverged() const { return !diverged_.empty(); }

  bool is_earlier_actor(MemberId id, const Actor& actor) const;
  // The peer that currently writes as `actor`.
  std::optional<MemberId> member_of(const Actor& actor) const;
  bool has_node(NodeId node) const;
  bool all_heard() const;
  bool all_know_retired(std::uint64_t name) const;
  bool reachable_cover(const VersionVector& vector) const;
  int holders(const Dot& dot) const;

 private:
  std::map<MemberId, Peer> peers_;
  std::set<MemberId> diverged_;
  std::string group_;
  std::uint64_t group_hash_ = 0;
};

}  // namespace capstan::ap
