// Keeps the peer transport consistent with the cluster's membership.
#include <algorithm>

#include "ap/engine.h"
#include "ap/members.h"
#include "cp/engine.h"
#include "node/node_parts.h"

namespace capstan::node {

net::PeerOptions Node::Parts::peer_options() const {
  net::PeerOptions links;
  links.self = config.self;
  links.node = stores.identity().node;
  links.cluster = stores.identity().cluster;
  links.formed = formed();
  links.mode = config.mode;
  links.token_hash = config.token_hash();
  links.client_urls = config.advertise_client;
  links.tls = config.peer_tls;
  for (const HostPort& at : config.listen_peer) {
    links.listen.push_back({at.host, static_cast<std::uint16_t>(at.port)});
  }
  for (const ConfiguredMember& member : config.members) {
    const HostPort at = normal(member.peer);  // lists which mean the same are equal
    links.members.push_back(
        {member.id, member.name, at.host, static_cast<std::uint16_t>(at.port), member.witness});
  }
  links.heartbeat_interval = config.heartbeat_interval;
  links.election_timeout = config.election_timeout;
  links.versions = machine->versions();
  return links;
}

// The cluster exists, and keeps the list of its members itself.
bool Node::Parts::formed() const {
  if (const ap::Engine* available = machine->ap_engine()) return available->members().grown();
  return config.joins || machine->cp_engine()->raft().standing() != cp::Standing::kFresh;
}

// A list that is neither that of the first start nor the present one belongs to another cluster. As
// long as nothing else says who the members are, it must be that of the first start.
Status Node::Parts::check_list() const {
  if (config.joins || config.cluster == stores.identity().cluster) return {};
  std::vector<std::string> given, known;
  std::string text;
  for (const ConfiguredMember& member : config.members) given.push_back(member.name);
  for (const Member& member : machine->members()) {
    known.push_back(member.name);
    text += (text.empty() ? "" : ", ") + member.name;
  }
  std::ranges::sort(given);
  std::ranges::sort(known);
  const cp::Engine* consistent = machine->cp_engine();
  const bool keeps_list = consistent != nullptr ? bool(consistent->checkpointed())
                                                : machine->ap_engine()->members().kept();
  if (given == known && keeps_list) return {};
  return fail(ErrorCode::kMismatch,
              "the data directory " + config.data_dir +
                  " belongs to another cluster: its token or member list differs from the one "
                  "given (" +
                  config.list_text + "); its members are " + text +
                  ". Start it with that configuration, or give this node another --data-dir");
}

// Links follow the members as the engine has them.
void Node::Parts::follow_members() {
  if (!peers) return;
  if (!links_formed && formed()) {
    links_formed = true;
    peers->set_formed();
  }
  const cp::Engine* consistent = machine->cp_engine();
  const ap::Engine* available = machine->ap_engine();
  const std::uint64_t version =
      consistent != nullptr ? consistent->members_version() : available->members().version();
  if (version == members_version) return;
  members_version = version;
  std::vector<net::PeerAddress> list;
  for (const Member& member :
       consistent != nullptr ? consistent->linked() : available->members().linked()) {
    const std::optional<HostPort> at = address_of(member.peer);
    if (!at) continue;
    list.push_back(
        {member.id, member.name, at->host, static_cast<std::uint16_t>(at->port), member.witness});
  }
  // Of a removed member of AP the links stay possible: it is the members who tell it.
  peers->set_members(
      list, consistent != nullptr ? consistent->raft().config().removed : std::vector<MemberId>{});
}

std::optional<Member> Node::Parts::member(std::string_view name) const {
  for (Member& each : machine->members()) {
    if (each.name == name) return std::move(each);
  }
  return std::nullopt;
}
std::optional<Member> Node::Parts::member(MemberId id) const {
  for (Member& each : machine->members()) {
    if (each.id == id) return std::move(each);
  }
  return std::nullopt;
}

}  // namespace capstan::node
