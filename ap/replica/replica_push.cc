// Ordered push: each own batch goes once to every peer that is heard. A peer is a cursor and a
// window, never a queue: where the window is full or the batch no longer recent, the cursor jumps
// to the end and the peer pulls what it missed.
//
// In a large group the members that are heard, in order of their ids, are parted into as many runs
// as each has members, about. The origin pushes to all of its own run and to one of each other, who
// passes it on to the rest of that. Two nodes need not agree on the runs: the origin names them.
//
//     origin ─┬─► its own run                         200 members: 27 frames from the origin,
//             ├─► relay ─► the rest of its run        13 from each relay, two steps to everybody
//             └─► relay ─► the rest of its run
//
// What a relay loses, its run pulls, as after any loss.
#include <algorithm>
#include <cmath>
#include <utility>
#include <vector>

#include "ap/replica/replica.h"
#include "ap/wire/mutants.h"
#include "core/util/limits.h"

namespace capstan::ap {
namespace {

constexpr std::size_t kWindowBytes = kInflightBytesMax;
constexpr std::size_t kRecentBytesMax = 2 * kWindowBytes;
constexpr std::uint64_t kWindowTicksMax = 100;  // without any progress: what was sent is lost

}  // namespace

void Replica::push() {
  // Exposed writes leave only for those who have heard of this life: no relay knows who has.
  if (peers_.size() < options_.push_all_max || !exposed_.empty()) {
    for (auto& [id, peer] : peers_) push_to(id, peer);
  } else if (!recent_.empty()) {
    push_by_tree();
  }
  while (!recent_.empty() && recent_bytes_ > kRecentBytesMax) {
    recent_bytes_ -= recent_.front()->packed->size();
    recent_.pop_front();
  }
  // What every peer has been sent need not be kept.
  while (!recent_.empty() && std::ranges::all_of(peers_, [&](const auto& entry) {
    return !entry.second.direct || entry.second.next > recent_.front()->last;
  })) {
    recent_bytes_ -= recent_.front()->packed->size();
    recent_.pop_front();
  }
}

void Replica::push_by_tree() {
  std::vector<MemberId> there;
  for (const auto& [id, peer] : peers_) {
    if (peer.direct) there.push_back(id);
  }
  const auto own = static_cast<std::size_t>(
      std::ranges::distance(there.begin(), std::ranges::upper_bound(there, options_.member)));
  there.insert(there.begin() + static_cast<std::ptrdiff_t>(own), options_.member);
  const auto length =
      static_cast<std::size_t>(std::ceil(std::sqrt(static_cast<double>(there.size()))));
  for (std::size_t begin = 0; begin < there.size(); begin += length) {
    const std::size_t end = std::min(begin + length, there.size());
    const bool ours = begin <= own && own < end;
    // Another one for each origin.
    const std::size_t relay = begin + own % (end - begin);
    for (std::size_t i = begin; i < end; ++i) {
      if (i == own) continue;
      Peer& peer = peers_.at(there[i]);
      if (ours) {
        push_to(there[i], peer);
      } else if (i == relay) {
        push_to(there[i], peer, there[begin], there[end - 1]);
      } else {
        peer.next = next(vector_.of(actor_));
      }
    }
  }
}

// With `first` and `last` it is to pass on to the members between them.
void Replica::push_to(MemberId id, Peer& peer, MemberId first, MemberId last) {
  const Sequence head = vector_.of(actor_);
  if (!peer.direct || peer.next > head || held_back(peer)) return;
  if (!peer.in_flight.empty() && ticks_ - peer.acked_tick > kWindowTicksMax) {
    peer.in_flight.clear();
    peer.in_flight_bytes = 0;
  }
  const auto from = std::ranges::lower_bound(recent_, peer.next, {},
                                             [](const auto& delta) { return delta->first; });
  for (auto at = from; at != recent_.end(); ++at) {
    const Delta& delta = **at;
    if (peer.in_flight_bytes > kWindowBytes) return;
    if (peer.in_flight.empty()) peer.acked_tick = ticks_;
    peer.in_flight.emplace_back(delta.last, delta.packed->size());
    peer.in_flight_bytes += delta.packed->size();
    peer.next = next(delta.last);
    ready_.send_now.emplace_back(id, first ? Body(Relayed{first, last, delta}) : Body(delta));
  }
  peer.next = next(head);
}

void Replica::acknowledged(Peer& peer) {
  const Sequence have = peer.said.vector.of(actor_);
  while (!peer.in_flight.empty() && peer.in_flight.front().first <= have) {
    peer.in_flight_bytes -= peer.in_flight.front().second;
    peer.in_flight.pop_front();
    peer.acked_tick = ticks_;
  }
}

// A life that is over must not be heard through others either (begins_life): what its member's
// present one has agreed to forget could come back. What it waits for its origin has for certain,
// who passed it on perhaps not yet.
void Replica::receive_relayed(MemberId from, Delta delta) {
  const auto origin = std::ranges::find_if(
      peers_, [&](const auto& entry) { return entry.second.actor == delta.origin; });
  if (origin == peers_.end() && !mutants::late_relay) return;
  receive(origin == peers_.end() ? from : origin->first, std::move(delta));
}

}  // namespace capstan::ap
