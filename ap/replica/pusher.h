// Sends each local batch once, in order, to every reachable peer. A peer has a cursor and a send
// window, but no queue. If the batch is no longer recent when the window opens, the cursor skips it
// and the peer pulls what it missed.
//
// A large group uses relays. The origin sorts the n reachable members by ID and splits them into
// about sqrt(n) runs. It pushes to its own run and to one member of each other run, which forwards
// the batch. The message names the run, so the nodes need not agree on the runs.
//
//     origin ─┬─► its own run                         200 members: 27 frames from the origin,
//             ├─► relay ─► the rest of its run        13 from each relay, two hops to every member
//             └─► relay ─► the rest of its run
//
// A run pulls what its relay loses. Invariant: the recent batches are in sequence order.
#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>
#include <map>
#include <utility>

#include "ap/replica/exposed_writes.h"
#include "ap/replica/journal.h"

namespace capstan::ap {

// Throughout, `head` is the sequence of the last local write.
class Pusher {
 public:
  Pusher(const ReplicaOptions& options, Journal& journal, const ExposedWrites& exposed)
      : options_(options), journal_(journal), exposed_(exposed) {}

  void tick() { ++ticks_; }
  // Takes a packed batch.
  void add(Delta&& delta);
  bool has_batches() const { return !recent_.empty(); }
  void discard_batches();
  void push(Sequence head);
  // The peer has the local writes up to `durable`.
  void acknowledge(MemberId peer, Sequence durable);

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
    std::uint64_t progress_tick = 0;
  };

  void push_through_relays(Sequence head);
  // With `first` and `last`, the peer forwards the batches to the members in that range.
  void push_to(MemberId peer, Window& window, Sequence head, MemberId first = {},
               MemberId last = {});

  const ReplicaOptions& options_;
  Journal& journal_;
  const ExposedWrites& exposed_;
  std::map<MemberId, Window> windows_;
  std::deque<Delta> recent_;  // for peers whose window was full
  std::size_t recent_bytes_ = 0;
  std::uint64_t ticks_ = 0;
};

}  // namespace capstan::ap
