#include "node/lifecycle/peer_rejections.h"

#include <algorithm>
#include <utility>

#include "node/lifecycle/mutants.h"

namespace capstan::node {

void PeerRejections::refused(MemberId by, bool same_cluster, PeerRefusal refusal, Micros now) {
  using enum PeerRefusal::Cause;
  if (refusal.data == PeerData::kNone) {
    holders_.erase(by);
  } else if (refusal.data == PeerData::kUnknown) {
    if (!mutants::failed_handshake_ignored) holders_.try_emplace(by, refusal);
  } else if (!mutants::refusing_member_ignored) {
    holders_[by] = refusal.cause != kDuplicate ? refusal : PeerRefusal{.data = refusal.data};
  }
  const bool from_member = same_cluster && refusal.cause != kWrongAddress;
  Entry& entry = refusals_[by];
  if (entry.from_member && !from_member && !entry.outdated) return;  // an old address of the peer
  entry.at = now;
  entry.outdated = false;
  entry.from_member = from_member;
  entry.removed = from_member && refusal.cause == kRemoved;
  entry.duplicate = from_member && refusal.cause == kDuplicate;
  entry.refusal = std::move(refusal);
}

// Two removed members can still connect to each other, and so can a copy and a third member.
void PeerRejections::connected(MemberId peer, bool has_data) {
  holders_.erase(peer);
  if (has_data) add_holder(peer);
  refusals_.erase(peer);
  for (auto& [by, entry] : refusals_) entry.outdated = !entry.removed && !entry.duplicate;
}

void PeerRejections::add_holder(MemberId peer) {
  PeerRefusal& last = holders_[peer];
  if (last.data == PeerData::kUnknown) last = {.data = PeerData::kCluster};
}

void PeerRejections::expire(const std::vector<MemberId>& members, bool has_link, Micros now) {
  std::erase_if(refusals_, [&](const auto& each) {
    const Entry& entry = each.second;
    const bool is_listed = std::ranges::find(members, each.first) != members.end();
    // The member list of a copy can lack the only member that it reaches.
    return entry.duplicate ? (has_link || !is_listed) && now - entry.at > kRepeatedWithin
                           : !is_listed;
  });
}

bool PeerRejections::removed() const {
  return std::ranges::any_of(refusals_, [](const auto& each) { return each.second.removed; });
}

std::optional<std::string> PeerRejections::duplicate() const {
  for (const auto& [peer, entry] : refusals_) {
    if (entry.duplicate) return entry.refusal.text;
  }
  return std::nullopt;
}

std::optional<PeerRefusal> PeerRejections::with_cause(PeerRefusal::Cause cause) const {
  for (const auto& [peer, entry] : refusals_) {
    if (entry.refusal.cause == cause) return entry.refusal;
  }
  return std::nullopt;
}

bool PeerRejections::in_other_cluster(MemberId peer) const {
  const auto found = refusals_.find(peer);
  return found != refusals_.end() &&
         found->second.refusal.cause == PeerRefusal::Cause::kOtherCluster;
}

std::optional<std::string> PeerRejections::rejection(bool established, std::size_t members) const {
  std::size_t count = 0;
  for (const auto& [peer, entry] : refusals_) {
    if (entry.outdated) continue;
    if (entry.from_member) ++count;
    if (!established || 2 * count > members) return entry.refusal.text;
  }
  return std::nullopt;
}

}  // namespace capstan::node
