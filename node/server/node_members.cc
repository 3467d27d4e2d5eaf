// Keeps the peer transport consistent with the cluster's membership.
#include <algorithm>

#include "ap/engine/engine.h"
#include "ap/gossip/members.h"
#include "core/util/trace.h"
#include "cp/engine/engine.h"
#include "node/server/node_parts.h"

namespace capstan::node {
namespace {

net::PeerAddress link_address(const ConfiguredMember& member) {
  const HostPort& at = member.peer;
  return {member.id, member.name, at.host, static_cast<std::uint16_t>(at.port), member.witness};
}

std::vector<net::PeerAddress> link_addresses(const std::vector<Member>& members) {
  std::vector<net::PeerAddress> list;
  for (const Member& member : members) {
    const std::optional<HostPort> at = address_of(member.peer);
    if (!at) continue;
    list.push_back(
        {member.id, member.name, at->host, static_cast<std::uint16_t>(at->port), member.witness});
  }
  return list;
}

// False if the engine has taken its members from the flags.
bool stores_membership(const Machine& machine, const std::vector<ConfiguredMember>& listed) {
  const cp::Engine* log = machine.cp_engine();
  if (log == nullptr) return machine.ap_engine()->members().kept();
  if (log->checkpointed()) return true;
  const cp::Raft& raft = log->raft();
  const auto is_listed = [&](const Member& member) {
    return std::ranges::count(listed, member.name, &ConfiguredMember::name) > 0;
  };
  return raft.config_index() && (raft.config_index() <= raft.commit() ||
                                 std::ranges::all_of(raft.config().members, is_listed));
}

// Empty nodes can form a cluster before they reach a member that was restored from a backup. That
// member has the same token and list, but a cluster ID that does not derive from them. A cluster
// that has ever connected all its members is past version 1, so a restore cannot stop it.
const ConfiguredMember* restored_peer(const ServeConfig& config, const Machine& machine,
                                      const net::PeerTransport& peers) {
  const NodeVersions versions = machine.versions();
  if (versions.active > ClusterVersion::k1 || versions.supported == ClusterVersion::k1) {
    return nullptr;
  }
  const auto found = std::ranges::find_if(config.members, [&](const ConfiguredMember& member) {
    const net::PeerState peer = peers.state(member.id);
    return peer.connects == 0 && peer.mismatch.contains(" is not in the same cluster as ");
  });
  if (found == config.members.end()) return nullptr;
  std::vector<std::string> names(config.members.size());
  std::ranges::transform(config.members, names.begin(), &ConfiguredMember::name);
  return machine.config().engine.cluster == cluster_id(config.token, names) ? &*found : nullptr;
}

}  // namespace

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
  links.handshakes_max = descriptors().peer_handshakes;
  for (const HostPort& at : config.listen_peer) {
    links.listen.push_back({at.host, static_cast<std::uint16_t>(at.port)});
  }
  for (ConfiguredMember member : config.members) {
    if (member.id == config.self) member.peer = bootstrap.address();
    links.members.push_back(link_address(member));
  }
  for (const ConfiguredMember& member : bootstrap.listed()) {
    links.hints.push_back(link_address(member));
  }
  links.heartbeat_interval = config.heartbeat_interval;
  links.election_timeout = config.election_timeout;
  links.versions = machine->versions();
  return links;
}

// The cluster exists, and keeps the list of its members itself.
bool Node::Parts::formed() const {
  if (const ap::Engine* available = machine->ap_engine()) {
    return bootstrap.accepted() || available->members().grown();
  }
  return config.joins || machine->cp_engine()->raft().standing() != cp::Standing::kFresh;
}

// A restored directory, or one from release 0.1.0, has no bootstrap record. It needs either a
// stored membership or the flags of its first start.
Status Node::Parts::record_bootstrap() {
  if (bootstrap.knows_first_members()) {
    bootstrap.begin(stores.identity(), config.members);
  } else if (stores_membership(*machine, config.members)) {
    std::vector<ConfiguredMember> members{
        *std::ranges::find(config.members, config.self, &ConfiguredMember::id)};
    for (const Member& each : machine->members()) {
      const std::optional<HostPort> at = address_of(each.peer);
      // This node keeps its position, and is recorded even if it was removed.
      if (each.id == config.self) std::ranges::rotate(members, members.begin() + 1);
      if (each.id == config.self || !at) continue;
      members.push_back({each.id, each.name, *at, each.client_urls, each.witness});
    }
    bootstrap.begin(stores.identity(), std::move(members));
  } else if (!config.joins) {
    return fail(ErrorCode::kMismatch,
                "the data directory " + config.data_dir +
                    " has no stored membership, and was created with another token or member list "
                    "than the one given (" +
                    config.list_text + "). Start it once with its original flags");
  }
  return {};
}

void Node::Parts::follow_admission() {
  const cp::Engine* log = machine->cp_engine();
  // Leaders do not send to removed members, so a node that has a leader was not removed.
  const bool removed =
      log != nullptr && !log->ready() && (bootstrap.removed() || peers->reported_removed());
  bootstrap.update({.accepted = links_formed || (log == nullptr && peers->has_link()),
                    .removed = removed,
                    .announced = !machine->announces_address()},
                   loop.now().monotonic);
  std::optional<Refusal> rejection;
  if (removed) {
    rejection = {Reason::kRemoved,
                 config.name +
                     " was removed from the cluster and should be stopped. To rejoin, add it "
                     "again and start it with an empty data directory."};
  } else if (log == nullptr && machine->log() != nullptr &&
             machine->ap_engine()->members().standing() == ap::Standing::kRemoved) {
    // The CP keyspaces would only report a lost quorum.
    rejection = {Reason::kRemoved,
                 config.name + " was removed from the cluster and serves no keyspaces."};
  } else if (const ConfiguredMember* restored = restored_peer(config, *machine, *peers)) {
    rejection = {Reason::kRecovering,
                 config.name + " started empty and accepts no writes, because " + restored->name +
                     " belongs to a restored cluster. Restore the same backup on every listed "
                     "member, or restore a one-member cluster and add the others."};
  } else if (const auto why = peers->rejection(); why && (log == nullptr || links_formed)) {
    rejection = {Reason::kRecovering,
                 config.name + " is rejected by its peers and accepts no writes: " + *why +
                     (links_formed ? "."
                                   : ". If its token or member names are wrong, start it with the "
                                     "right ones on an empty data directory.")};
  }
  if (rejection && !machine->rejection()) trace(Level::kError, "rejected", rejection->detail);
  machine->set_rejection(std::move(rejection));
}

// Links follow the members as the engine has them.
void Node::Parts::follow_members() {
  if (!peers) return;
  follow_admission();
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
  limit_clients();
  if (incidents) incidents->set_members(machine->members(), loop.now().wall);
  if (available != nullptr) {
    // Of a removed member of AP the links stay possible: it is the members who tell it.
    return peers->set_members(link_addresses(available->members().linked()), {},
                              link_addresses(available->members().probed()));
  }
  // A member can connect until its removal is committed.
  const std::vector<Member> linked = consistent->linked();
  std::vector<MemberId> removed = consistent->raft().config().removed;
  for (const Member& member : linked) std::erase(removed, member.id);
  peers->set_members(link_addresses(linked), std::move(removed));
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
