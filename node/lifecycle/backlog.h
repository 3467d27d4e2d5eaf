// Decides when a returning node has the AP writes that it has missed. It does no I/O.
//
//   start, pause ─► returning ─► minority ◄─► majority
//                       ▲           │
//                       └───────────┘ it meets a peer that outranks it
//
// A returning node waits until each of its stores covers the first report of each connected peer.
// The peers' later writes do not move that target, so the wait ends under load. A long wait builds
// up a new backlog, and is therefore repeated a fixed number of times. The backlog can show that
// one side has expired keys that the other has renewed. The node then also waits for their
// restoration.
//
// After a partition, both sides lack writes, and only one of them may wait. The handshake carries a
// Presence for that decision. The majority outranks a minority. Between minorities, the node that
// holds more writes has the higher rank. A returning node outranks no other.
//
// Invariants:
//   B1  A node on the majority side never waits for a peer.
//   B2  A heal leaves the node of the highest rank ready.
//   B3  A node waits only for connected peers, except during the first kSearch of a return, and for
//       kBrief after it has lost all links with a backlog left.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <vector>

#include "node/lifecycle/lifecycle_facts.h"
#include "node/lifecycle/lifecycle_formats.h"
#include "node/lifecycle/replica_fill.h"

namespace capstan::node {

class Backlog {
 public:
  // A returning node waits this long for its peers to connect and open their stores.
  static constexpr Micros kSearch = kSecond;
  // A shorter gap between two updates is no pause. After a shorter loss of its links, a node has as
  // long to catch up before it reports a lack, so that a stall under load changes no readiness.
  static constexpr Micros kBrief = 500 * kMillisecond;

  explicit Backlog(MemberId self) : self_(self) {}

  // ---- Inputs. They take effect at the next update().
  // `is_start`: the node has not served since its start.
  void store_opened(GroupId store, bool is_start);
  // `theirs` is nullopt for a release before 0.4.0, which never waits after a partition.
  void connected(MemberId peer, std::optional<Presence> theirs, bool is_start);
  void disconnected(MemberId peer) { peers_.erase(peer); }
  void take(MemberId from, const std::vector<ReplicaReport>& reports);
  // The node has founded its cluster, so no absent member has writes.
  void founded() { searches_members_ = searches_stores_ = {}; }

  // Call pass() in every step, and then update() if there are inputs or needs_updates() holds.
  void pass(Micros now);
  bool needs_updates() const { return presence_.side != Presence::Side::kMajority; }
  void update(const std::vector<ReplicaFill::Source>& sources,
              const std::vector<ReplicaFacts>& replicas);

  // ---- Decisions
  Presence presence() const { return presence_; }
  // The node must ask its peers for reports.
  bool is_returning() const { return presence_.side == Presence::Side::kReturning; }
  struct Lack {
    MemberId peer = {};        // that holds the most missing writes
    std::uint64_t writes = 0;  // 0: the comparison is not complete
  };
  // Nullopt if the node may be ready. `now` can be later than the last pass().
  std::optional<Lack> lack(Micros now) const;

 private:
  struct Peer {
    Presence presence;
    bool is_new = true;  // update() has not compared the ranks yet
    bool has_answered = false;
    std::optional<Micros> answered_at = {};
    std::map<GroupId, VersionVector> targets = {};  // by filled store
  };
  // A period of kSearch that begins at the next pass().
  struct Search {
    bool is_due = false;
    Micros until = 0;
  };

  bool has_paused(Micros now) const;
  bool outranks(MemberId peer, const Presence& theirs) const;
  void begin_return(Micros tolerated_until);
  void begin_round();
  bool has_backlog_of(const ReplicaFill::Source& source, const std::vector<ReplicaFacts>& replicas);

  const MemberId self_;
  Presence presence_;
  std::map<MemberId, Peer> peers_;
  std::optional<GroupId> newest_store_;
  bool has_stores_ = false;
  bool has_sources_ = false;  // that are connected

  Micros now_ = 0;
  std::optional<Micros> left_majority_at_, reaches_majority_since_;

  // Of the current return.
  Search searches_members_{true}, searches_stores_{true};
  Lack lack_;
  bool awaits_store_ = false, has_met_majority_ = false;
  Micros tolerated_until_ = 0;
  std::optional<Micros> lacks_since_;  // in this round
  int rounds_ = 1;
  std::optional<Micros> restores_since_;
};

}  // namespace capstan::node
