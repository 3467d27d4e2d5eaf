#include "node/server/member_tracker.h"

#include <chrono>
#include <utility>

#include "ap/engine/engine.h"
#include "ap/gossip/members.h"
#include "cp/engine/engine.h"
#include "node/config/listener_config.h"

namespace capstan::node {
namespace {

net::PeerAddress link_address(const ConfiguredMember& member) {
  return net::peer_address(member.id, member.name, member.peer, member.witness);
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
    if (member.id == config_.self) member.peer = plan_.address;
    links.members.push_back(link_address(member));
  }
  for (const ConfiguredMember& member : plan_.listed) {
    links.hints.push_back(link_address(member));
  }
  links.heartbeat_interval = config_.heartbeat_interval;
  links.election_timeout = config_.election_timeout;
  links.versions = machine.versions();
  return links;
}

Status MemberTracker::begin(const Identity& identity, const Machine& machine) {
  const Result<bool> completed = complete_bootstrap(plan_, identity, machine);
  if (!completed) return std::unexpected(completed.error());
  has_record_ = *completed;
  store_record(0);
  if (write_.valid()) write_.wait();
  return {};
}

void MemberTracker::store_record(Micros now) {
  if (write_.valid()) {
    if (write_.wait_for(std::chrono::seconds(0)) != std::future_status::ready) return;
    if (!retry_.record(write_.get(), now)) plan_.bootstrap_is_stored = false;
  }
  if (!has_record_ || !retry_.is_due(now) || std::exchange(plan_.bootstrap_is_stored, true)) return;
  write_ = std::async(std::launch::async,
                      [path = config_.data_dir, record = plan_.bootstrap]() -> Status {
                        const auto directory = open_directory(path, false);
                        if (!directory) return std::unexpected(directory.error());
                        return store_bootstrap_record(**directory, record);
                      });
}

bool MemberTracker::update(const Machine& machine, net::PeerTransport& peers, Micros now) {
  follow_bootstrap(plan_, machine);
  store_record(now);
  if (machine.lifecycle().formed()) peers.set_formed();
  const cp::Engine* log = machine.cp_engine();
  const std::uint64_t version =
      log != nullptr ? log->members_version() : machine.ap_engine()->members().version();
  return std::exchange(members_version_, version) != version;
}

}  // namespace capstan::node
