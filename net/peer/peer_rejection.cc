#include "net/peer/peer_rejection.h"

#include <algorithm>
#include <utility>

namespace capstan::net {

void PeerRejections::refused(MemberId by, bool same_cluster, std::string reason) {
  const bool from_member = same_cluster && !reason.ends_with(kRefusalOfWrongAddress);
  Entry& entry = refusals_[by];
  if (entry.from_member && !from_member) return;  // another address of the peer is out of date
  entry.from_member = from_member;
  entry.removed = from_member && reason.contains(kRefusalOfRemoved);
  entry.reason = std::move(reason);
}

// Two removed members can still connect to each other.
void PeerRejections::connected(MemberId peer) {
  std::erase_if(refusals_,
                [peer](const auto& each) { return each.first == peer || !each.second.removed; });
}

bool PeerRejections::removed() const {
  return std::ranges::any_of(refusals_, [](const auto& each) { return each.second.removed; });
}

std::optional<std::string> PeerRejections::rejection(bool established, std::size_t members) const {
  std::size_t count = 0;
  for (const auto& [peer, entry] : refusals_) {
    if (entry.from_member) ++count;
    if (!established || 2 * count > members) return entry.reason;
  }
  return std::nullopt;
}

}  // namespace capstan::net
