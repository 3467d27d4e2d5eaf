// Sends each local batch once, in order, to every reachable peer. A peer has a cursor and a send
// window, but no queue. Only the peer's heartbeats open the window. If the next batch is no longer
// recent by then, the peer must pull it. That sync brings all later batches, so the cursor skips
// them.
//
// A large group uses relays. The origin sorts the n reachable members by ID and splits them into
// about sqrt(n) runs. It pushes to its own run and to one member of each other run, which forwards
// the batch. The message names the run, so the nodes need not agree on the runs.
//
//     origin ─┬─► its own run                         200 members: 27 frames from the origin,
//             ├─► relay ─► the rest of its run        13 from each relay, two hops to every member
//             └─► relay ─► the rest of its run
//
// Each other zone is one such run, and its gateway is the relay (ap/replica/zones.h).
//
// A run pulls what its relay loses. Invariant: the recent batches are in sequence order.
#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>
#include <map>
#include <utility>
#include <vector>

#include "ap/replica/exposed_writes.h"
#include "ap/replica/journal.h"
#include "ap/replica/zones.h"

namespace capstan::ap {

// Throughout, `head` is the sequence of the last local write.
class Pusher {
 public:
  Pusher(const ReplicaOptions& options, Journal& journal, const ExposedWrites& exposed,
         const Zones& zones)
      : options_(options), journal_(journal), exposed_(exposed), zones_(zones) {}

  // Takes a packed batch.
  void add(Delta&& delta);
  bool has_batches() const { return !recent_.empty(); }
  void discard_batches();
  void push(Sequence head);
  // The peer has the local writes up to `durable`.
  void acknowledge(MemberId peer, Sequence durable);
  // A sync brings the peer all writes up to `head`, so the pushes that still wait are discarded.
  void skip(MemberId peer, Sequence head);

  // Adds or resets a peer. It gets the writes after `head`, and pulls the earlier ones.
  void reset_peer(MemberId peer, bool reachable, Sequence head);
  void remove_peer(MemberId peer) { windows_.erase(peer); }
  // Discards the batches and resets every peer, for a new actor.
  void restart(Sequence head);

 private:
  struct Window {
    bool reachable = false;
    Sequence next;
    std::deque<std::pair<Sequence, std::size_t>> in_flight = {};  // last sequence and bytes
    std::size_t in_flight_bytes = 0;
  };

  void push_to_zones(Sequence head);
  // `members` are reachable peers, in ascending order.
  void push_to_all(std::vector<MemberId> members, Sequence head);
  // With `first` and `last`, the peer forwards the batches to the members in that range.
  void push_to(MemberId peer, Window& window, Sequence head, MemberId first = {},
               MemberId last = {});

  const ReplicaOptions& options_;
  Journal& journal_;
  const ExposedWrites& exposed_;
  const Zones& zones_;
  std::map<MemberId, Window> windows_;
  std::deque<Delta> recent_;  // for peers whose window was full
  std::size_t recent_bytes_ = 0;
  Sequence overflowed_;  // the end of the last batch that was dropped for lack of room
};

}  // namespace capstan::ap
