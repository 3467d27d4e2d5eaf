#include "ap/replica/zones.h"

#include <algorithm>

#include "ap/wire/mutants.h"
#include "core/util/check.h"

namespace capstan::ap {
namespace {

bool fetches_from(const PeerTable::Peer& peer, MemberId source) {
  return std::ranges::binary_search(peer.sources, source) || mutants::gateway_assumed_linked;
}

}  // namespace

bool Zones::is_local(MemberId peer) const {
  const PeerTable::Peer* known = is_active() ? peers_.find(peer) : nullptr;
  return known != nullptr && known->zone == options_.zone;
}

bool Zones::is_remote(MemberId peer) const {
  const PeerTable::Peer* known = is_active() ? peers_.find(peer) : nullptr;
  return known != nullptr && !known->zone.empty() && known->zone != options_.zone;
}

std::optional<MemberId> Zones::gateway_to(MemberId peer) const {
  CAPSTAN_ASSERT(is_remote(peer));
  const std::string& zone = peers_.at(peer).zone;
  for (const auto& [id, other] : peers_.all()) {
    if (other.reachable && other.zone == zone && fetches_from(other, options_.member)) return id;
  }
  return std::nullopt;
}

bool Zones::may_pull_from(MemberId peer) const {
  if (!is_remote(peer) || mutants::every_member_pulls_across) return true;
  return std::ranges::none_of(peers_.all(), [&](const auto& at) {
    return at.first < options_.member && at.second.reachable && at.second.zone == options_.zone &&
           fetches_from(at.second, peer);
  });
}

bool Zones::has_senior() const {
  return std::ranges::any_of(peers_.all(), [&](const auto& at) {
    return at.first < options_.member && at.second.reachable && at.second.zone == options_.zone;
  });
}

}  // namespace capstan::ap
