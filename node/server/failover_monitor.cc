#include "node/server/failover_monitor.h"

#include "core/util/url.h"
#include "cp/engine/engine.h"
#include "net/resp/resp_channels.h"

namespace capstan::node {
namespace {

// Two rounds of an election take at most this many election timeouts.
constexpr int kQuorumLossTimeouts = 4;

std::optional<HostPort> client_tcp_address(const Member& member) {
  for (const std::string& text : member.client_urls) {
    const std::optional<Url> url = url_of(text);
    if (url && !socket_path(url->host)) return HostPort{url->host, url->port};
  }
  return std::nullopt;
}

}  // namespace

bool FailoverMonitor::is_witness() const {
  return machine_.cp_engine() != nullptr && machine_.cp_engine()->is_witness();
}

bool FailoverMonitor::lacks_quorum() const {
  return machine_.log() != nullptr && !machine_.log()->ready();
}

bool FailoverMonitor::has_lost_quorum() const {
  const Micros limit = kQuorumLossTimeouts * machine_.config().engine.election_timeout;
  return no_quorum_since_ && machine_.now().monotonic - *no_quorum_since_ >= limit &&
         lacks_quorum();
}

void FailoverMonitor::tick() {
  if (!lacks_quorum()) {
    no_quorum_since_.reset();
  } else if (!no_quorum_since_) {
    no_quorum_since_ = machine_.now().monotonic;
  }
  refresh();
}

net::Topology FailoverMonitor::refresh() {
  const bool ready = accepts_writes() && is_ready_();
  broker_.set_ready(ready);
  const cp::Engine* log = machine_.rules().own().mode == Mode::kCp ? machine_.log() : nullptr;
  net::Topology topology{service_, {}};
  for (const auto catalog = machine_.catalog(); const Member& member : catalog->members()) {
    const std::optional<HostPort> address = client_tcp_address(member);
    if (!address || member.witness) continue;
    const bool self = member.id == machine_.config().engine.self;
    topology.nodes.push_back({.id = member.id,
                              .name = member.name,
                              .address = *address,
                              .self = self,
                              .connected = broker_.is_linked(member.id),
                              .ready = self ? ready : broker_.is_ready(member.id),
                              .leader = log != nullptr && log->raft().leader() == member.id});
  }
  // A witness has no pub/sub links, so it knows only the leader.
  if (is_witness() && !lacks_quorum()) {
    for (net::Topology::Node& node : topology.nodes) {
      node.connected = true;
      node.ready = node.leader;
    }
  }
  // A node can be unready and still serve, for example with a full disk.
  if (topology.primary() == nullptr && accepts_writes()) {
    for (net::Topology::Node& node : topology.nodes) node.ready = node.self;
  }
  if (const net::Topology::Node* primary = topology.primary()) {
    const std::string address = primary->address.host + ' ' + std::to_string(primary->address.port);
    const std::string previous = std::exchange(primary_, address);
    if (previous != address) {
      broker_.deliver(net::kSwitchChannel,
                      service_ + ' ' + (previous.empty() ? address : previous) + ' ' + address);
    }
  }
  return topology;
}

}  // namespace capstan::node
