// Connects the machine to the peer transport. It encodes and decodes messages, reports link events,
// and keeps a link to each member.
//
// The machine needs a sender before the transport can open. Messages that are sent before open()
// or after close() are lost, like messages on a broken link.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "net/io/uv_loop.h"
#include "net/peer/peer_transport.h"
#include "node/admin/incident_log.h"
#include "node/machine/machine.h"
#include "node/server/pubsub_bridge.h"

namespace capstan::node {

class PeerBridge final : public PeerSender, public net::PeerEvents {
 public:
  explicit PeerBridge(net::Loop& loop) : loop_(loop) {}

  // `machine` and `incidents` must stay alive until close(). `incidents` may be null.
  Status open(net::PeerOptions options, Machine& machine, IncidentLog* incidents);
  void close() { transport_.reset(); }
  // Null unless the bridge is open.
  net::PeerTransport* transport() const { return transport_.get(); }

  const std::shared_ptr<pubsub::Broker>& broker() const { return pubsub_.broker(); }
  void begin_turn() { pubsub_.begin_turn(); }
  void end_turn() { pubsub_.end_turn(*transport_); }

  void send(MemberId to, PeerMessage message) override;
  StreamState stream(MemberId peer, StreamId id) const override {
    return transport_ ? transport_->stream(peer, id) : StreamState();
  }
  void cancel(MemberId peer, StreamId id) override {
    if (transport_) transport_->cancel(peer, id);
  }
  InboundTraffic inbound() const override {
    return transport_ ? transport_->inbound() : InboundTraffic();
  }
  // Call this after each membership change.
  void update_links();

  // Adds the round-trip times and last contacts, which only the transport knows.
  void describe_links(std::vector<PeerStatus>& peers) const;
  // A message that cannot be decoded counts as a bad frame.
  net::PeerCounts counts() const;

  // The member name of each node ID seen so far. A peer announces its ID when it connects.
  const std::map<NodeId, std::string>& names() const { return names_; }
  void add_name(NodeId node, const std::string& name) { names_[node] = name; }

 private:
  std::string greeting() override { return machine_->greeting(); }
  bool default_has_switched() override { return machine_->rules().default_has_switched(); }
  PeerData stored_data() override { return machine_->lifecycle().stored_data(); }
  Epoch default_ap_epoch() override {
    const KeyspaceRule& own = machine_->rules().own();
    return own.mode == Mode::kAp ? own.epoch : Epoch();
  }
  PeerVerdict on_greeting(const PeerGreeting& peer, const LiveLink* link) override {
    return machine_->admit(peer, link, loop_.now());
  }
  void on_refused(MemberId peer, bool same_cluster, const PeerRefusal& why) override {
    machine_->peer_refused(peer, same_cluster, why);
  }
  void on_connected(const PeerGreeting& peer) override;
  void on_disconnected(MemberId peer, const std::string& why) override;
  void on_frame(MemberId from, net::FrameKind kind, ByteView payload) override;
  void on_versions(MemberId peer, NodeVersions versions) override {
    machine_->peer_versions(peer, versions);
  }
  void on_clock_offset(MemberId peer, ClockOffsets::Estimate offset) override {
    machine_->peer_clock(peer, offset);
  }
  std::unique_ptr<BackupStream> on_copy_asked() override;
  std::string on_http_get(std::string_view path) override;

  net::Loop& loop_;
  PubSubBridge pubsub_{loop_};
  Machine* machine_ = nullptr;
  IncidentLog* incidents_ = nullptr;
  std::map<NodeId, std::string> names_;
  std::uint64_t bad_messages_ = 0;
  bool usual_tls_ = false;
  std::unique_ptr<net::PeerTransport> transport_;
};

}  // namespace capstan::node
