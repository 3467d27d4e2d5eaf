#include "node/lifecycle/admission.h"

#include <algorithm>

#include "core/api/request.h"
#include "core/util/check.h"
#include "core/util/shell_word.h"
#include "node/lifecycle/mutants.h"

namespace capstan::node {
namespace {

// Every restore of one backup has the same founding, and releases before 0.3.0 recorded none.
bool has_random_founding(const MembershipClaim& node) {
  if (!node.founding || node.founding->id == 0) return false;
  return !node.founding->is_restored() || mutants::restored_founding_trusted;
}

bool share_history(const MembershipClaim& a, const MembershipClaim& b) {
  if (has_random_founding(a) && has_random_founding(b) && a.founding->is_related(*b.founding)) {
    return true;
  }
  const std::vector<NodeId>& disks = a.roster.disks;
  return !mutants::known_disk_ignored &&
         std::ranges::find_first_of(disks, b.roster.disks) != disks.end();
}

// Whether `node` runs where `judge` expects its member. A judge can have missed an addition, and a
// request of an older release has no address.
bool runs_at_listed_address(const MembershipClaim& node, const MembershipClaim& judge) {
  bool is_listed = false;
  for (const MembershipClaim::Listed& entry : judge.listed) {
    if (entry.member != node.member) continue;
    if (std::ranges::count(node.own, entry.address) > 0) return true;
    is_listed = true;
  }
  return !is_listed || node.own.empty() || mutants::any_address_admitted;
}

// An operator can list an address that no member has used yet. That counts only for a node
// without a founding.
bool lists_only_members_of(const MembershipClaim& node, const MembershipClaim& judge) {
  if (node.has_data ? mutants::foreign_data_admitted : mutants::foreign_list_admitted) return true;
  return std::ranges::all_of(node.roster.addresses, [&](AddressKey address) {
    if (std::ranges::count(judge.roster.addresses, address) > 0) return true;
    if (!node.has_data && std::ranges::count(node.own, address) > 0) return true;
    return !node.founding &&
           std::ranges::count(judge.listed, address, &MembershipClaim::Listed::address) > 0;
  });
}

bool can_replace_disk_of(const MembershipClaim& node, const MembershipClaim& judge) {
  if (node.has_data) {
    const bool was_whole =
        node.roster.complete || (has_random_founding(node) && node.founding->complete);
    const bool is_equal = was_whole && node.members >= judge.members;
    if (!judge.has_data || (is_equal && !mutants::whole_cluster_merges)) return false;  // A3
  }
  return runs_at_listed_address(node, judge) && lists_only_members_of(node, judge);
}

// One address in common is what a reused or a copied address gives a stranger.
bool share_most_addresses(const MembershipClaim& a, const MembershipClaim& b) {
  const auto shared =
      static_cast<std::uint64_t>(std::ranges::count_if(a.roster.addresses, [&](AddressKey address) {
        return std::ranges::count(b.roster.addresses, address) > 0;
      }));
  return shared >= 2 && 2 * shared > std::min(a.members, b.members);
}

// An older release sends only its first member list, which can be long outdated.
bool resembles_older_member(const MembershipClaim& older, const MembershipClaim& judge) {
  const bool knows_members = (judge.has_data || judge.joins) && !judge.roster.complete;
  return share_most_addresses(older, judge) ||
         (knows_members && runs_at_listed_address(older, judge));
}

bool agree_without_record(const MembershipClaim& a, const MembershipClaim& b) {
  const bool have_two_foundings = has_random_founding(a) && has_random_founding(b);
  if (a.has_data && b.has_data && (have_two_foundings || a.cluster != b.cluster)) return false;
  if (a.is_partial && a.has_data) return resembles_older_member(a, b);
  if (b.is_partial && b.has_data) return resembles_older_member(b, a);
  // The list of a joining node comes from its cluster, and can be ahead of any other member's.
  const auto is_joining = [](const MembershipClaim& node) { return node.joins && !node.has_data; };
  const auto lacks_record = [](const MembershipClaim& node) {
    return node.has_data && !node.roster.complete;
  };
  if (is_joining(a) && !runs_at_listed_address(a, b)) return false;
  if (is_joining(b) && !runs_at_listed_address(b, a)) return false;
  if (is_joining(a) || is_joining(b)) return share_most_addresses(a, b);
  return lacks_record(a) && lacks_record(b) && share_most_addresses(a, b) &&
         runs_at_listed_address(a, b) && runs_at_listed_address(b, a);
}

// A member can be restored again, and meet other new directories before it meets an older one.
bool come_from_one_restore(const MembershipClaim& a, const MembershipClaim& b) {
  if (a.roster.restored_list == 0 || a.roster.restored_list != b.roster.restored_list ||
      a.cluster != b.cluster || mutants::restored_list_ignored) {
    return false;
  }
  if (a.roster.complete && b.roster.complete && a.members == b.members) return false;  // A3
  return runs_at_listed_address(a, b) && runs_at_listed_address(b, a);
}

bool belong_together(const MembershipClaim& a, const MembershipClaim& b) {
  return share_history(a, b) || can_replace_disk_of(a, b) || can_replace_disk_of(b, a) ||
         come_from_one_restore(a, b) || agree_without_record(a, b);
}

std::string claimant_text(const NamedClaim& node) {
  const MembershipClaim& claim = node.claim;
  std::string identity = claim.has_data ? "no founding ID" : "empty";
  if (claim.founding && claim.founding->id != 0) {
    identity = "founding ID " + id_text(ClusterId{claim.founding->id});
  }
  if (claim.disk) identity += ", directory " + id_text(claim.disk);
  return node.name + " at " + node.address + " (" + identity + ")";
}

}  // namespace

Admission judge_admission(const MembershipClaim& ours, const MembershipClaim& theirs) {
  using enum Admission::Reason;
  const bool together = belong_together(ours, theirs);
  CAPSTAN_ASSERT(together == belong_together(theirs, ours));  // A1
  if (together) return {};
  if (ours.has_data && theirs.has_data) return {kOtherHistory};
  const bool is_ours = theirs.has_data;
  const bool has_valid_list =
      is_ours ? lists_only_members_of(ours, theirs) : lists_only_members_of(theirs, ours);
  return {has_valid_list ? kUnknownAddress : kForeignList, is_ours};
}

std::string stranger_text(const Admission& admission, const NamedClaim& ours,
                          const NamedClaim& theirs) {
  CAPSTAN_ASSERT(admission.is_stranger());
  const NamedClaim& empty = admission.is_ours ? ours : theirs;
  const NamedClaim& judge = admission.is_ours ? theirs : ours;
  const std::string both =
      claimant_text(ours) + " and " + claimant_text(theirs) + " are not members of one cluster: ";
  if (admission.reason == Admission::Reason::kUnknownAddress) {
    return both + judge.name + " does not know " + empty.name + " at " + empty.address +
           ". If the member has moved, run capstan members update " + quoted_for_shell(empty.name) +
           ' ' + quoted_for_shell(empty.address);
  }
  if (admission.reason == Admission::Reason::kForeignList) {
    return both + empty.name + " lists an address at which " + judge.name +
           " has never had a member. Check --join on " + empty.name +
           ", and the addresses in capstan members on " + judge.name;
  }
  return both +
         "their data has different origins. Check --join, --data-dir and the addresses in capstan "
         "members on both";
}

}  // namespace capstan::node
