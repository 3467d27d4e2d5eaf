#include "node/server/member_tracker.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "ap/engine/engine.h"
#include "ap/gossip/members.h"
#include "cp/engine/engine.h"
#include "node/config/listener_config.h"
#include "node/server/state_file.h"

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

}  // namespace

net::PeerOptions MemberTracker::peer_options(const Identity& identity,
                                             const Machine& machine) const {
  net::PeerOptions links = peer_connection_options(config_);
  links.self = config_.self;
  links.node = identity.node;
  links.cluster = identity.cluster;
  links.formed = machine.lifecycle().formed();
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

LifecycleConfig MemberTracker::lifecycle_config(const Identity& identity) const {
  std::vector<std::string> names(config_.members.size());
  std::ranges::transform(config_.members, names.begin(), &ConfiguredMember::name);
  SavedBytes file = open_state_file(config_.data_dir, "lifecycle", identity.node);
  if (file.unreadable) file.bytes.emplace();
  return {.record = std::move(file.bytes),
          .save = std::move(file.save),
          .accepted = config_.mode == Mode::kAp && bootstrap_.accepted(),
          .removed = bootstrap_.removed(),
          .id_from_flags = identity.cluster == cluster_id(config_.token, names)};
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

bool MemberTracker::update(const Machine& machine, net::PeerTransport& peers, Micros now) {
  const Lifecycle& lifecycle = machine.lifecycle();
  bootstrap_.update({.accepted = lifecycle.formed(),
                     .removed = lifecycle.reported_removed(),
                     .announced = !machine.announces_address()},
                    now);
  if (lifecycle.formed()) peers.set_formed();
  const cp::Engine* log = machine.cp_engine();
  const std::uint64_t version =
      log != nullptr ? log->members_version() : machine.ap_engine()->members().version();
  return std::exchange(members_version_, version) != version;
}

}  // namespace capstan::node
