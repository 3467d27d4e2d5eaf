#include "node/lifecycle/loss_detector.h"

#include <algorithm>

#include "node/lifecycle/mutants.h"

namespace capstan::node {

void LossDetector::peer_left(MemberId peer, const ReplicaFacts& own) {
  const auto last = std::ranges::find(own.peers, peer, &ReplicaFacts::Peer::member);
  if (last == own.peers.end() || !last->disk || mutants::loss_unnoticed) return;
  std::erase_if(claims_, [&](const Claim& claim) { return claim.disk == last->disk; });
  if (!own.held->covers(*last->claimed)) claims_.push_back({peer, last->disk, *last->claimed});
}

void LossDetector::update(const ReplicaFacts& own, NodeId own_disk, bool all_connected,
                          Micros now) {
  VersionVector anywhere = *own.held, replaced;
  for (const ReplicaFacts::Peer& peer : own.peers) anywhere.join(*peer.claimed);
  if (own.held->covers(unsalvaged_) || mutants::corruption_loss_unnoticed) unsalvaged_ = {};
  const bool all_heard = std::ranges::count(own.peers, NodeId{}, &ReplicaFacts::Peer::disk) == 0;
  corrupted_ = own.complete && !own.corrupted && all_heard ? anywhere.lacks(unsalvaged_) : 0;
  std::erase_if(claims_, [&](const Claim& claim) {
    const auto peer = std::ranges::find(own.peers, claim.member, &ReplicaFacts::Peer::member);
    // The removal of a member has reported its unreplicated writes already.
    if (peer == own.peers.end() || own.held->covers(claim.writes)) return true;
    if (peer->disk != claim.disk) replaced.join(claim.writes);
    // A new link shows the old disk until its first heartbeat.
    return mutants::link_proves_disk && peer->disk == claim.disk && all_connected;
  });
  for (const auto& [actor, sequence] : replaced.entries()) {
    const bool origin_survives =
        actor.node == own_disk ||
        std::ranges::count(own.peers, actor.node, &ReplicaFacts::Peer::disk) > 0;
    if (origin_survives && !mutants::unacknowledged_is_loss) {
      anywhere.raise(actor, sequence);
    }
  }
  const std::uint64_t missing = anywhere.lacks(replaced);
  lost_ = std::min(lost_, missing);
  if (missing == 0 || !all_connected) return missing_since_.reset();
  if (!missing_since_) missing_since_ = now;
  if (now - *missing_since_ >= kConfirmAfter) lost_ = missing;
}

}  // namespace capstan::node
