// Connects the pub/sub broker to the peer transport.
//
// Invariant: frames pass only between data nodes, at cluster version 3 or later, and while this
// node knows the cluster's users. Other frames are lost, which the protocol tolerates.
#pragma once

#include <memory>

#include "net/io/uv_loop.h"
#include "net/peer/peer_transport.h"
#include "net/pubsub/broker.h"
#include "node/machine/machine.h"

namespace capstan::node {

class PubSubBridge {
 public:
  // The bridge must outlive the broker's clients.
  explicit PubSubBridge(net::Loop& loop);
  PubSubBridge(const PubSubBridge&) = delete;

  const std::shared_ptr<pubsub::Broker>& broker() const { return broker_; }

  // `machine` outlives the calls below.
  void attach(const Machine& machine) { machine_ = &machine; }
  void peer_connected(MemberId peer);
  // Returns false for a malformed frame.
  bool receive(MemberId from, ByteView frame);
  void begin_turn() { in_turn_ = true; }
  void end_turn(net::PeerTransport& transport);

 private:
  bool passes_frames() const;

  net::Loop& loop_;
  const Machine* machine_ = nullptr;
  bool flush_due_ = false, in_turn_ = false;
  std::shared_ptr<pubsub::Broker> broker_;
};

}  // namespace capstan::node
