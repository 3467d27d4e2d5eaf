#include "node/server/peer_bridge.h"

#include <nlohmann/json.hpp>
#include <optional>
#include <utility>
#include <variant>

#include "ap/engine/engine.h"
#include "ap/gossip/members.h"
#include "core/util/check.h"
#include "core/util/trace.h"
#include "core/util/url.h"
#include "core/util/version.h"
#include "cp/engine/engine.h"
#include "net/grpc/grpc_messages.h"
#include "net/peer/codec_ap.h"
#include "net/peer/codec_cp.h"

namespace capstan::node {
namespace {

std::vector<net::PeerAddress> link_addresses(const std::vector<Member>& members) {
  std::vector<net::PeerAddress> list;
  for (const Member& member : members) {
    if (const std::optional<PeerUrls> at = peer_urls_of(member.peer)) {
      list.push_back(net::peer_address(member.id, member.name, *at, member.witness));
    }
  }
  return list;
}

}  // namespace

Status PeerBridge::open(net::PeerOptions options, Machine& machine, IncidentLog* incidents) {
  CAPSTAN_ASSERT(!transport_);
  machine_ = &machine;
  pubsub_.attach(machine);
  incidents_ = incidents;
  usual_tls_ = options.usual_tls();
  auto opened = net::PeerTransport::open(loop_, std::move(options), *this);
  if (!opened) return std::unexpected(opened.error());
  transport_ = *std::move(opened);
  return {};
}

void PeerBridge::update_links() {
  if (incidents_) incidents_->set_members(machine_->members(), loop_.now().wall);
  if (const ap::Engine* engine = machine_->ap_engine()) {
    return transport_->set_members(link_addresses(engine->members().linked()),
                                   link_addresses(engine->members().probed()));
  }
  transport_->set_members(link_addresses(machine_->cp_engine()->linked()));
}

void PeerBridge::describe_links(std::vector<PeerStatus>& peers) const {
  const Micros now = loop_.now().monotonic;
  for (PeerStatus& peer : peers) {
    if (peer.self) continue;
    const net::PeerState link = transport_->state(peer.id);
    if (link.round_trip >= 0) peer.round_trip = link.round_trip;
    if (peer.last_heard_ago < 0 && link.last_heard >= 0) {
      peer.last_heard_ago = now - link.last_heard;
    }
  }
}

net::PeerCounts PeerBridge::counts() const {
  net::PeerCounts counts = transport_->counts();
  counts.bad_frames += bad_messages_;
  return counts;
}

void PeerBridge::send(MemberId to, PeerMessage message) {
  if (!transport_) return;
  if (const auto* cp = std::get_if<cp::Message>(&message)) {
    transport_->send(to, net::FrameKind::kCp, net::encode(*cp), stream_of(message));
  } else if (auto* notice = std::get_if<LifecycleMessage>(&message)) {
    transport_->send(to, net::FrameKind::kLifecycle, std::move(notice->bytes));
  } else if (auto* accesses = std::get_if<AccessMessage>(&message)) {
    transport_->send(to, net::FrameKind::kAccesses, std::move(accesses->bytes), kAccessStream);
  } else {
    transport_->send(to, net::FrameKind::kAp, net::encode(std::get<ap::Message>(message)),
                     stream_of(message));
  }
}

void PeerBridge::on_frame(MemberId from, net::FrameKind kind, ByteView payload) {
  const auto take = [&](auto decoded) {
    if (decoded) return machine_->receive(from, std::move(*decoded));
    if (bad_messages_++ % 1000 == 0) {
      trace(Level::kWarn, "bad_message", "cannot decode a peer message",
            {{"why", decoded.error().context}});
    }
  };
  if (kind == net::FrameKind::kCp) {
    take(net::decode_cp(payload));
  } else if (kind == net::FrameKind::kPubSub) {
    if (!pubsub_.receive(from, payload)) ++bad_messages_;
  } else if (kind == net::FrameKind::kLifecycle) {
    machine_->receive(from, LifecycleMessage{std::string(payload)});
  } else if (kind == net::FrameKind::kAccesses) {
    machine_->receive(from, AccessMessage{std::string(payload)});
  } else {
    take(net::decode_ap_for_engine(payload));
  }
}

void PeerBridge::on_connected(const PeerGreeting& peer) {
  net::PeerState state = transport_->state(peer.member);
  names_[peer.disk] = state.name;
  // The peer's own description replaces the guess from --join.
  machine_->describes_itself(peer.member, std::move(state.name), std::move(state.client_urls));
  if (incidents_) incidents_->hears(names_[peer.disk], true, loop_.now().wall);
  machine_->peer_connected(peer);
  pubsub_.peer_connected(peer.member);
}

void PeerBridge::on_disconnected(MemberId peer, const std::string& /*why*/) {
  if (incidents_) {
    const net::PeerState lost = transport_->state(peer);
    const Micros silent = lost.last_heard < 0 ? 0 : loop_.now().monotonic - lost.last_heard;
    incidents_->hears(lost.name, false, loop_.now().wall - silent);
  }
  machine_->peer_disconnected(peer);
  broker()->link_down(peer);
}

std::string PeerBridge::on_http_get(std::string_view path) {
  using Json = nlohmann::ordered_json;
  if (path == "/version") {
    const Json versions{{"etcdserver", net::kEtcdVersion},
                        {"etcdcluster", net::kEtcdClusterVersion},
                        {"storage", net::kEtcdClusterVersion},
                        {"capstan", kVersion}};
    return versions.dump();
  }
  Json list = Json::array();
  for (const PeerStatus& member : machine_->describe().peers) {
    Json row{{"id", member.id.value}, {"peerURLs", Json::array()}};
    if (const std::optional<PeerUrls> peer = peer_urls_of(member.peer_address)) {
      for (const Url& url : peer->urls(usual_tls_)) row["peerURLs"].push_back(url_text(url));
    }
    if (member.learner) row["isLearner"] = true;
    if (!member.name.empty()) row["name"] = member.name;
    if (!member.client_urls.empty() && !member.witness) row["clientURLs"] = member.client_urls;
    list.push_back(std::move(row));
  }
  return list.dump(-1, ' ', false, Json::error_handler_t::replace);
}

std::unique_ptr<BackupStream> PeerBridge::on_copy_asked() {
  ap::Engine* engine = machine_->ap_engine();
  return engine != nullptr ? engine->copy() : nullptr;
}

}  // namespace capstan::node
