#include "node/lifecycle/admission.h"

#include <doctest/doctest.h>

#include <array>
#include <string>

#include "node/lifecycle/roster.h"

namespace capstan::node {
namespace {

// How a directory came to be, and how much its node knows.
enum class Origin : std::uint8_t {
  kEmpty,
  kJoining,
  kFounded,
  kFoundedByMajority,  // one member has never connected
  kRestored,           // every cluster restores the same backup
  kJustRestored,
  kUpgraded,        // founded by release 0.3.0 or 0.4.0, at the first start of this release
  kUpgradedFromV2,  // the same without a founding ID
  kCorruptedRecord,
  kRunsV4,
};
constexpr std::array kOrigins{
    Origin::kEmpty,           Origin::kJoining,      Origin::kFounded,  Origin::kFoundedByMajority,
    Origin::kRestored,        Origin::kJustRestored, Origin::kUpgraded, Origin::kUpgradedFromV2,
    Origin::kCorruptedRecord, Origin::kRunsV4};

using Hosts = std::array<std::string, 3>;
const Hosts kHostsOfA{"a1:2380", "a2:2380", "a3:2380"}, kHostsOfB{"b1:2380", "b2:2380", "b3:2380"};

struct Claimant {
  std::uint64_t cluster;  // selects the directories
  std::size_t index;
  Origin origin;
  Hosts first;                // the list at the first start
  std::string moved_to = {};  // the node has restarted at this address

  NodeId disk(std::size_t of) const { return {cluster * 10 + of}; }
  bool has_data() const { return origin != Origin::kEmpty && origin != Origin::kJoining; }

  LifecycleRecord record() const {
    if (!has_data()) return {.new_disk = true};
    if (origin == Origin::kCorruptedRecord) return {.new_disk = true, .was_damaged = true};
    if (origin == Origin::kUpgradedFromV2) return {Founding{.complete = true}};
    if (origin == Origin::kRestored || origin == Origin::kJustRestored) {
      return {Founding::restored({7})};
    }
    Founding founding = Founding::by({disk(0), disk(1)}, 5);
    founding.complete = origin != Origin::kFoundedByMajority;
    return {founding};
  }

  MembershipClaim claim() const {
    const MemberId self{index + 1};
    StartAddresses addresses{.own = {moved_to.empty() ? first.at(index) : moved_to}};
    MemberFacts members;
    for (std::size_t i = 0; i < first.size(); ++i) {
      addresses.first.push_back({{i + 1}, first.at(i)});
      members.present.push_back({{i + 1}, "", true, first.at(i)});
    }
    LifecycleRecord stored = record();
    if (origin == Origin::kRunsV4) {
      PeerGreeting peer{self, "", disk(index), addresses.own.front(), true};
      peer.lifecycle = encode_lifecycle(LifecycleGreeting{1, stored.founding, 3});
      peer.cluster = {7};
      peer.listed.assign(first.begin(), first.end());
      peer.listed.at(index) = peer.address;
      return claim_of(peer);
    }
    const RosterKeeper keeper({{7}, self, disk(index), origin == Origin::kJoining}, addresses,
                              has_data());
    if (origin == Origin::kFounded || origin == Origin::kRestored) {
      keeper.begin(stored, members);
      RosterKeeper::add(stored.roster, {{disk(0), disk(1), disk(2)}, {}, true});
    }
    LifecycleGreeting greeting{.presence = Presence(), .claim = keeper.claim(stored, members)};
    return claim_of({.member = self, .lifecycle = encode_lifecycle(greeting)});
  }
};

bool are_strangers(const Claimant& a, const Claimant& b) {
  const bool result = judge_admission(a.claim(), b.claim()).is_stranger();
  CHECK(result == judge_admission(b.claim(), a.claim()).is_stranger());
  return result;
}

// Release 0.4.0 sends too little to be told from a member of a cluster without a founding ID.
bool is_decidable(Origin a, Origin b) {
  const auto lacks_evidence = [](Origin origin) {
    return origin == Origin::kJoining || origin == Origin::kJustRestored ||
           origin == Origin::kUpgradedFromV2 || origin == Origin::kCorruptedRecord;
  };
  return !(a == Origin::kRunsV4 && lacks_evidence(b)) &&
         !(b == Origin::kRunsV4 && lacks_evidence(a));
}

TEST_CASE("admission: one shared address makes no member, whatever the two directories hold") {
  for (const Origin ours : kOrigins) {
    for (const Origin theirs : kOrigins) {
      if (!is_decidable(ours, theirs)) continue;
      INFO(int(ours), " ", int(theirs));
      const Claimant n3{1, 2, ours, kHostsOfA};
      CHECK(are_strangers(n3, {2, 0, theirs, {"b1:2380", "b2:2380", "a3:2380"}}));
      CHECK(are_strangers(n3, {2, 0, theirs, {"a1:2380", "b2:2380", "b3:2380"}}));
      CHECK(are_strangers(n3, {2, 0, theirs, kHostsOfB, "a1:2380"}));
    }
  }
}

TEST_CASE("admission: two shared addresses make no member of a cluster that has met all members") {
  for (const Origin ours : {Origin::kFounded, Origin::kRestored}) {
    for (const Origin theirs : kOrigins) {
      if (theirs == Origin::kJoining || (theirs == Origin::kRunsV4 && ours == Origin::kRestored)) {
        continue;
      }
      INFO(int(ours), " ", int(theirs));
      const Claimant n3{1, 2, ours, kHostsOfA};
      CHECK(are_strangers(n3, {2, 0, theirs, {"a1:2380", "b2:2380", "a3:2380"}}));
      CHECK(are_strangers(n3, {2, 0, theirs, {"b1:2380", "a2:2380", "a3:2380"}}));
    }
  }
}

TEST_CASE("admission: the members of one cluster admit each other, and move with their data") {
  for (const Origin ours : kOrigins) {
    for (const Origin theirs : kOrigins) {
      INFO(int(ours), " ", int(theirs));
      const Claimant n3{1, 2, ours, kHostsOfA};
      Claimant n1{1, 0, theirs, kHostsOfA};
      CHECK(!are_strangers(n3, n1));
      n1.moved_to = "elsewhere:2380";
      if (n3.has_data() && n1.has_data()) CHECK(!are_strangers(n3, n1));
    }
  }
}

TEST_CASE("admission: an empty node needs the address of its member") {
  const Claimant n3{1, 2, Origin::kFounded, kHostsOfA};
  const MembershipClaim ours = n3.claim();
  const std::string n3_name = "n3", n1_name = "n1", address = "new:2380";
  const auto refusal_of = [&](const Hosts& list) {
    const MembershipClaim theirs = Claimant{2, 0, Origin::kEmpty, list}.claim();
    return stranger_text(judge_admission(ours, theirs), {n3_name, kHostsOfA[2], ours},
                         {n1_name, address, theirs});
  };
  CHECK(refusal_of({address, "a2:2380", "a3:2380"}).ends_with("members update n1 new:2380"));
  const std::string text = refusal_of({address, "b2:2380", "a3:2380"});
  CHECK(!text.contains("members update"));
  CHECK(text.contains("n3 at a3:2380 (founding ID "));
  CHECK(text.contains("n1 at new:2380 (empty, directory 0000000000000014)"));
  CHECK(!are_strangers(n3, {2, 0, Origin::kEmpty, {"A1:2380", "https://a2:2380", "a3:2380"}}));
}

TEST_CASE("admission: an unused address admits only a node without a founding") {
  const Hosts updated{"new:2380", "a2:2380", "a3:2380"};
  MembershipClaim judge = Claimant{1, 2, Origin::kFounded, kHostsOfA}.claim();
  judge.listed = Claimant{1, 2, Origin::kFounded, updated}.claim().listed;
  for (const Origin origin :
       {Origin::kEmpty, Origin::kCorruptedRecord, Origin::kFoundedByMajority}) {
    CHECK(judge_admission(judge, Claimant{2, 0, origin, updated}.claim()).is_stranger() ==
          (origin == Origin::kFoundedByMajority));
  }
}

TEST_CASE("admission: a second founding on the same hosts merges only if it lacked a member") {
  const Claimant n3{1, 2, Origin::kFounded, kHostsOfA};
  CHECK(!are_strangers(n3, {2, 0, Origin::kFoundedByMajority, kHostsOfA}));
  for (const Origin whole : {Origin::kFounded, Origin::kUpgraded, Origin::kRunsV4}) {
    CHECK(are_strangers(n3, {2, 0, whole, kHostsOfA}));
  }
}

TEST_CASE("roster: it keeps the newest entries, and the claim keeps the node's own") {
  const RosterKeeper keeper({{7}, {1}, {1}}, {.own = {"a1:2380"}}, true);
  LifecycleRecord record{Founding::restored({7})};
  keeper.begin(record, {});
  for (std::uint64_t i = 2; i < 1000; ++i) RosterKeeper::add(record.roster, {{{i}}, {i}});
  CHECK(decode_lifecycle_record(encode_lifecycle(record)) == record);
  const MembershipClaim claim = keeper.claim(record, {});
  CHECK(claim.roster.disks.size() == Roster::kDisksMax);
  CHECK(claim.roster.addresses.size() == Roster::kAddressesMax);
  CHECK(claim.roster.disks.back() == NodeId{1});
  CHECK(claim.roster.addresses.back() == claim.own.front());
}

}  // namespace
}  // namespace capstan::node
