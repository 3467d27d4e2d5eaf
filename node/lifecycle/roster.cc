#include "node/lifecycle/roster.h"

#include <algorithm>
#include <optional>
#include <utility>

#include "core/util/check.h"
#include "core/util/hash.h"
#include "core/util/url.h"
#include "node/lifecycle/mutants.h"

namespace capstan::node {
namespace {

// One key for each URL. The scheme does not count, because a TLS rollout changes it.
std::vector<AddressKey> address_keys(const std::string& address) {
  std::vector<AddressKey> keys;
  if (const std::optional<PeerUrls> urls = peer_urls_of(address)) {
    for (const Url& url : urls->urls(false)) keys.push_back(xxh3(to_text(normal(url))));
  }
  return keys;
}

template <class Item>
void remember_item(std::vector<Item>& items, Item item, std::size_t max) {
  if (item == Item() || std::ranges::count(items, item) > 0) return;
  if (items.size() >= max) items.erase(items.begin());
  items.push_back(item);
}

// A roster has one key for each member, so that its addresses can be counted.
void remember_address(Roster& roster, const std::string& address) {
  const std::vector<AddressKey> keys = address_keys(address);
  if (!keys.empty()) remember_item(roster.addresses, keys.front(), Roster::kAddressesMax);
}

void claim_own_address(MembershipClaim& claim, const std::string& address) {
  for (const AddressKey key : address_keys(address)) remember_item(claim.own, key, SIZE_MAX);
}

}  // namespace

RosterKeeper::RosterKeeper(MembershipClaim self, StartAddresses addresses, bool had_data)
    : self_(std::move(self)), addresses_(std::move(addresses)), had_data_(had_data) {
  if (addresses_.own.empty()) addresses_.own.emplace_back();
}

Roster RosterKeeper::roster(const LifecycleRecord& record, const MemberFacts& members) const {
  Roster roster = record.roster;
  if (roster.empty() && had_data_) {
    for (const auto& entry : addresses_.first) remember_address(roster, entry.address);
    if (record.founding && record.founding->is_restored()) {
      for (const AddressKey key : roster.addresses) roster.restored_list ^= key;
    }
    for (const auto& member : members.present) remember_address(roster, member.address);
  } else if (roster.empty()) {
    // A restart can correct the list of an empty node, unless the list came from its cluster.
    for (const auto& entry : addresses_.first) {
      const auto given =
          std::ranges::find(addresses_.flagged, entry.member, &StartAddresses::Entry::member);
      const bool is_given = given != addresses_.flagged.end() && !self_.joins;
      if (entry.member == self_.member) continue;
      remember_address(roster, is_given ? given->address : entry.address);
    }
  }
  remember_address(roster, address());  // R2
  remember_item(roster.disks, self_.disk, Roster::kDisksMax);
  return roster;
}

MembershipClaim RosterKeeper::claim(const LifecycleRecord& record,
                                    const MemberFacts& members) const {
  MembershipClaim claim = self_;
  claim.founding = record.founding;
  claim.has_data = record.founding || record.was_damaged;
  claim.roster = roster(record, members);
  claim.members = claim.has_data ? members.present.size() : addresses_.first.size();
  for (const std::string& address : addresses_.own) claim_own_address(claim, address);
  for (const auto& entry : addresses_.first) {
    if (claim.has_data && entry.member == self_.member) claim_own_address(claim, entry.address);
  }
  for (const MemberFacts::Entry& member : members.present) {
    if (claim.has_data && member.id == self_.member) claim_own_address(claim, member.address);
    for (const AddressKey key : address_keys(member.address)) {
      claim.listed.push_back({member.id, key});
    }
  }
  // The flags can announce a move. They can also be outdated, and name an address that is free.
  for (const auto& entry : addresses_.flagged) {
    if (std::ranges::count(members.present, entry.member, &MemberFacts::Entry::id) == 0) continue;
    for (const AddressKey key : address_keys(entry.address)) {
      const MembershipClaim::Listed listed{entry.member, key};
      const bool is_former = claim.roster.complete && !mutants::former_address_listed &&
                             std::ranges::count(claim.roster.addresses, key) > 0;
      if (!is_former) remember_item(claim.listed, listed, SIZE_MAX);
    }
  }
  return claim;
}

void RosterKeeper::begin(LifecycleRecord& record, const MemberFacts& members) const {
  CAPSTAN_ASSERT(record.founding);  // R1
  record.roster = roster(record, members);
}

void RosterKeeper::add(Roster& roster, const Roster& of_member) {
  for (const NodeId disk : of_member.disks) remember_item(roster.disks, disk, Roster::kDisksMax);
  for (const AddressKey address : of_member.addresses) {
    if (mutants::former_address_forgotten) break;
    remember_item(roster.addresses, address, Roster::kAddressesMax);
  }
  roster.complete = roster.complete || of_member.complete;
  if (roster.restored_list == 0) roster.restored_list = of_member.restored_list;
}

MembershipClaim claim_of(const PeerGreeting& peer) {
  const std::optional<LifecycleGreeting> greeting = decode_lifecycle_greeting(peer.lifecycle);
  if (greeting && greeting->claim) return *greeting->claim;
  MembershipClaim claim{.cluster = peer.cluster, .disk = peer.disk, .is_partial = true};
  // A node that asks for the member list does not know its member ID yet.
  if (peer.purpose != PeerGreeting::Purpose::kMemberList) claim.member = peer.member;
  claim.joins = peer.purpose == PeerGreeting::Purpose::kSnapshot;
  claim.has_data = greeting ? greeting->founding || greeting->was_damaged : peer.formed;
  if (greeting) claim.founding = greeting->founding;
  claim.members = greeting && greeting->members > 0 ? greeting->members : peer.listed.size();
  for (const std::string& address : peer.listed) remember_address(claim.roster, address);
  remember_item(claim.roster.disks, peer.disk, Roster::kDisksMax);
  claim_own_address(claim, peer.address);
  return claim;
}

}  // namespace capstan::node
