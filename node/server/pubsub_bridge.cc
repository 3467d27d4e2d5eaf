#include "node/server/pubsub_bridge.h"

#include <string>
#include <utility>

#include "datatypes/glob.h"

namespace capstan::node {

PubSubBridge::PubSubBridge(net::Loop& loop)
    : loop_(loop), broker_(std::make_shared<pubsub::Broker>(matches_glob, [this] {
        if (!std::exchange(flush_due_, true) && !in_turn_) loop_.defer([] {});
      })) {}

bool PubSubBridge::passes_frames() const {
  return machine_->versions().active >= ClusterVersion::k3 &&
         !machine_->access().local_refusal({.mode = Mode::kAp, .is_default = false}, {});
}

void PubSubBridge::peer_connected(MemberId peer) {
  const MemberId self = machine_->config().engine.self;
  for (const Member& member : machine_->members()) {
    if (member.witness && (member.id == peer || member.id == self)) return;
  }
  broker_->link_up(peer);
}

bool PubSubBridge::receive(MemberId from, ByteView frame) {
  return !passes_frames() || broker_->receive(from, frame);
}

void PubSubBridge::end_turn(net::PeerTransport& transport) {
  in_turn_ = false;
  if (!std::exchange(flush_due_, false)) return;
  if (machine_->versions().active >= ClusterVersion::k4) broker_->share_settings();
  broker_->flush(loop_.now().monotonic, [&](MemberId peer, std::string frame) {
    if (!passes_frames()) return;
    transport.send(peer, net::FrameKind::kPubSub, std::move(frame),
                   StreamId{{}, StreamKind::kPubSub});
  });
}

}  // namespace capstan::node
