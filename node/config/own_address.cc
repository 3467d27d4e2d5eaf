#include "node/config/own_address.h"

#include <algorithm>
#include <optional>
#include <string>
#include <vector>

#include "net/io/host_addresses.h"
#include "net/io/uv_resolver.h"
#include "net/peer/address_probe.h"

namespace capstan::node {
namespace {

// Why this host cannot listen at the address; empty if it can.
std::string listen_obstacle(const Url& url) {
  if (socket_path(url.host) || any_address(url.host)) return {};
  const net::Resolved found = net::resolve_blocking(url.host);
  if (!found) return found.error();
  return net::is_local_address(found->front()) ? "" : "address not available";
}

net::ListenAddress probe_address(const HostPort& at) {
  return {at.host, static_cast<std::uint16_t>(at.port)};
}

// This node is not listening yet, so any TLS handshake comes from another process. A member closes
// the connection after the handshake while it looks up the names in this node's certificate.
bool another_node_answers(net::Loop& loop, const ServeConfig& config, const HostPort& own) {
  using Leads = net::OwnAddress::Leads;
  net::OwnAddress found;
  const net::AddressProbe probe(loop, probe_address(own), config.peer_tls,
                                [&](const net::OwnAddress& result) {
                                  found = result;
                                  loop.stop();
                                });
  loop.run();
  return found.leads == Leads::kOtherNode || found.leads == Leads::kTlsFailure ||
         found.completed_tls;
}

std::optional<std::string> address_facing_members(const ServeConfig& config) {
  std::vector<HostPort> members = config.join_through;
  for (const ConfiguredMember& member : config.members) members.push_back(member.peer);
  for (const HostPort& member : members) {
    if (socket_path(member.host)) continue;
    const net::Resolved found = net::resolve_blocking(member.host);
    if (!found) continue;
    const std::optional<std::string> source = net::source_address_for(found->front());
    const bool is_remote =
        source && !net::is_loopback_host(*source) && *source != net::ip_text(found->front());
    if (is_remote) return source;
  }
  return std::nullopt;
}

// Debian's hosts file maps the host's own name to 127.0.1.1.
void listen_beyond_loopback(ServeConfig& config, const std::string& name) {
  const bool is_bound = std::ranges::count(config.listen_peer, name, &Url::host) > 0;
  if (!is_bound || socket_path(name) || net::is_loopback_host(name)) return;
  const net::Resolved found = net::resolve_blocking(name);
  if (!found || !net::is_loopback_host(net::ip_text(found->front()))) return;
  const std::string cause = name + " resolves to " + net::ip_text(found->front()) + " on this host";
  const std::optional<std::string> address = address_facing_members(config);
  if (!address) {
    return trace(Level::kWarn, "loopback_name",
                 cause + ", and --join lists no other host, so only this host can connect. " +
                     "Correct --join, or set --listen=0.0.0.0 and --advertise=" + name);
  }
  trace(Level::kInfo, "loopback_name", cause + "; also listening on " + *address);
  for (std::vector<Url>* urls : {&config.listen_client, &config.listen_peer}) {
    for (const Url& url : std::vector(*urls)) {
      const Url added{{*address, url.port}, url.tls};
      if (url.host == name && std::ranges::count(*urls, added) == 0) urls->push_back(added);
    }
  }
}

}  // namespace

Status settle_own_address(net::Loop& loop, ServeConfig& config, bool is_first_start) {
  const PeerUrls own =
      std::ranges::find(config.members, config.name, &ConfiguredMember::name)->peer;
  const HostPort for_clients{own.host, own.port - 1};  // with --join
  const Url listener = config.listen_peer.front();
  const std::string obstacle = listen_obstacle(listener);
  const bool binds_own = obstacle.empty() && same_address(own, listener);
  if (config.has_join_list && !binds_own && is_first_start &&
      another_node_answers(loop, config, own)) {
    return fail(ErrorCode::kInvalid,
                "this node would run as " + config.name + " at " + to_text(for_clients) +
                    ", but another node answers there. To join its cluster, specify a --name that "
                    "no member has, and this host's address in --listen. If this node is an "
                    "initial member, correct --name or --join.");
  }
  if (!obstacle.empty()) {
    return fail(ErrorCode::kTemporary, "listen " + to_text(listener) + ": " + obstacle +
                                           ". Check that this host is " + config.name +
                                           " (--name) and has the address " + listener.host + ".");
  }
  if (is_first_start && !config.join_through.empty() && net::is_loopback_host(own.host)) {
    if (const std::optional<std::string> address = address_facing_members(config)) {
      return fail(ErrorCode::kInvalid, "the members in --join cannot reach this node at " +
                                           own.host + ". Specify --listen=" + *address + ".");
    }
  }
  listen_beyond_loopback(config, own.host);
  return {};
}

}  // namespace capstan::node
