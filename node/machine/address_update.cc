#include "node/machine/address_update.h"

#include "ap/engine/engine.h"
#include "ap/gossip/members.h"
#include "core/util/host_port.h"
#include "core/util/url.h"
#include "cp/engine/engine.h"

namespace capstan::node {

void AddressUpdate::tick() {
  constexpr std::uint64_t kRetryTicks = 5;
  if (!pending() || requests_.waits() || ++ticks_ % kRetryTicks != 0 || !knows_membership()) return;
  const std::optional<Member> self = groups_.default_group().member(config_.self);
  if (!self) return;
  // Release 0.1.0 stored the comparison form of a host name. That difference is not a move.
  const std::optional<HostPort> at = address_of(address_);
  const bool respelled =
      at && !is_url_list(address_) && at->host != "::1" && self->peer == to_text(normal(*at));
  if (self->peer == address_ || respelled) return address_.clear();
  if (is_url_list(address_) && config_.cluster_version() < ClusterVersion::k2) return;
  requests_.submit(
      *groups_.default_group().engine,
      MemberChangeRequest{.action = MemberChangeRequest::Action::kUpdate,
                          .member = config_.self,
                          .peer = address_,
                          .confirmed = config_.cluster_version() >= ClusterVersion::k2});
}

bool AddressUpdate::knows_membership() const {
  if (const ap::Engine* gossip = groups_.gossip()) {
    return gossip->members().peers().empty() || gossip->members().known_to_any();
  }
  const cp::Engine& log = *groups_.log();
  return log.ready() && log.applied() >= log.raft().config_index();
}

}  // namespace capstan::node
