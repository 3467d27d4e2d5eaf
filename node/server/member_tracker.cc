#include "node/server/member_tracker.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "ap/engine/engine.h"
#include "ap/gossip/members.h"
#include "core/util/trace.h"
#include "cp/engine/engine.h"
#include "node/config/listener_config.h"

namespace capstan::node {
namespace {

net::PeerAddress link_address(const ConfiguredMember& member) {
  return net::peer_address(member.id, member.name, member.peer, member.witness);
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
    return peer.connects == 0 && peer.other_cluster;
  });
  if (found == config.members.end()) return nullptr;
  std::vector<std::string> names(config.members.size());
  std::ranges::transform(config.members, names.begin(), &ConfiguredMember::name);
  return machine.config().engine.cluster == cluster_id(config.token, names) ? &*found : nullptr;
}

}  // namespace

net::PeerOptions MemberTracker::peer_options(const Identity& identity,
                                             const Machine& machine) const {
  net::PeerOptions links = peer_connection_options(config_);
  links.self = config_.self;
  links.node = identity.node;
  links.cluster = identity.cluster;
  links.formed = formed(machine);
  links.client_urls = config_.advertise_client;
  for (ConfiguredMember member : config_.members) {
    if (member.id == config_.self) member.peer = bootstrap_.address();
    links.members.push_back(link_address(member));
  }
  for (const ConfiguredMember& member : bootstrap_.listed()) {
    links.hints.push_back(link_address(member));
  }
  links.heartbeat_interval = config_.heartbeat_interval;
  links.election_timeout = config_.election_timeout;
  links.versions = machine.versions();
  return links;
}

bool MemberTracker::formed(const Machine& machine) const {
  if (const ap::Engine* engine = machine.ap_engine()) {
    return bootstrap_.accepted() || engine->members().grown();
  }
  return config_.joins || machine.cp_engine()->raft().standing() != cp::Standing::kFresh;
}

Status MemberTracker::begin(const Identity& identity, const Machine& machine) {
  if (bootstrap_.knows_first_members()) {
    bootstrap_.begin(identity, config_.members);
  } else if (stores_membership(machine, config_.members)) {
    std::vector<ConfiguredMember> members{
        *std::ranges::find(config_.members, config_.self, &ConfiguredMember::id)};
    for (const Member& each : machine.members()) {
      const std::optional<PeerUrls> at = peer_urls_of(each.peer);
      // This node keeps its position, and is recorded even if it was removed.
      if (each.id == config_.self) std::ranges::rotate(members, members.begin() + 1);
      if (each.id == config_.self || !at) continue;
      members.push_back({each.id, each.name, *at, each.client_urls, each.witness});
    }
    bootstrap_.begin(identity, std::move(members));
  } else if (!config_.joins) {
    return fail(ErrorCode::kMismatch,
                "the data directory " + config_.data_dir +
                    " has no stored membership, and was created with another token or member list "
                    "than the one given (" +
                    config_.list_text + "). Start it once with its original flags");
  }
  return {};
}

std::optional<Refusal> MemberTracker::rejection(const Machine& machine,
                                                const net::PeerTransport& peers) const {
  const bool is_ap = machine.mode() == Mode::kAp;
  if (bootstrap_.removed()) {
    return Refusal{Reason::kRemoved,
                   config_.name +
                       " was removed from the cluster and should be stopped. To rejoin, add it "
                       "again and start it with an empty data directory."};
  }
  if (is_ap && machine.log() != nullptr &&
      machine.ap_engine()->members().standing() == ap::Standing::kRemoved) {
    // The CP keyspaces would only report a lost quorum.
    return Refusal{Reason::kRemoved,
                   config_.name + " was removed from the cluster and serves no keyspaces."};
  }
  if (const ConfiguredMember* restored = restored_peer(config_, machine, peers)) {
    return Refusal{Reason::kRecovering,
                   config_.name + " started empty and accepts no writes, because " +
                       restored->name +
                       " belongs to a restored cluster. Restore the same backup on every listed "
                       "member, or restore a one-member cluster and add the others."};
  }
  const std::optional<std::string> why = peers.rejection();
  if (!why || !(is_ap || links_formed_)) return std::nullopt;
  return Refusal{Reason::kRecovering,
                 config_.name + " is rejected by its peers and accepts no writes: " + *why +
                     (links_formed_ ? "."
                                    : ". If its token or member names are wrong, start it with the "
                                      "right ones on an empty data directory.")};
}

bool MemberTracker::update(Machine& machine, net::PeerTransport& peers, Micros now) {
  const cp::Engine* log = machine.cp_engine();
  // Leaders do not send to removed members, so a node that has a leader was not removed.
  const bool removed =
      log != nullptr && !log->ready() && (bootstrap_.removed() || peers.reported_removed());
  bootstrap_.update({.accepted = links_formed_ || (log == nullptr && peers.has_link()),
                     .removed = removed,
                     .announced = !machine.announces_address()},
                    now);
  std::optional<Refusal> why = rejection(machine, peers);
  if (why && !machine.rejection()) trace(Level::kError, "rejected", why->detail);
  machine.set_rejection(std::move(why));
  if (!links_formed_ && formed(machine)) {
    links_formed_ = true;
    peers.set_formed();
  }
  const std::uint64_t version =
      log != nullptr ? log->members_version() : machine.ap_engine()->members().version();
  return std::exchange(members_version_, version) != version;
}

}  // namespace capstan::node
