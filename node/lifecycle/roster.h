// Derives a node's MembershipClaim (admission.h), and keeps the Roster in its lifecycle record. It
// does no I/O.
//
// An empty node has no roster, and claims only its member list. The roster begins with that list
// when the node founds or meets a cluster. A directory that has data but no roster begins with its
// first list and its stored members. Each linked member then adds its own roster.
//
// Invariants:
//   R1  Only a node of the same cluster extends the roster. A changed flag or a `members update`
//       does not, so a mistyped address never becomes part of the cluster's history.
//   R2  A claim always has the node's own directory and address, also after an eviction.
#pragma once

#include <string>
#include <vector>

#include "core/api/peer_greeting.h"
#include "node/lifecycle/lifecycle_facts.h"
#include "node/lifecycle/lifecycle_formats.h"

namespace capstan::node {

// Addresses are in the form of Member::peer.
struct StartAddresses {
  struct Entry {
    MemberId member;
    std::string address;
  };
  std::vector<std::string> own = {};  // the first one is advertised
  std::vector<Entry> first = {};      // the members at the directory's first start
  std::vector<Entry> flagged = {};    // those of them that the flags of this start list
};

class RosterKeeper {
 public:
  // `self` has the fields from `cluster` to `joins`. `had_data` refers to the start of the process.
  RosterKeeper(MembershipClaim self, StartAddresses addresses, bool had_data);

  MembershipClaim claim(const LifecycleRecord& record, const MemberFacts& members) const;
  // Call this once the record has a founding, and before add().
  void begin(LifecycleRecord& record, const MemberFacts& members) const;
  static void add(Roster& roster, const Roster& of_member);
  const std::string& address() const { return addresses_.own.front(); }

 private:
  Roster roster(const LifecycleRecord& record, const MemberFacts& members) const;

  MembershipClaim self_;
  StartAddresses addresses_;
  bool had_data_;
};

// The claim in a peer's greeting. For an older release and for a node that only asks, it derives
// from the member list in the handshake.
MembershipClaim claim_of(const PeerGreeting& peer);

}  // namespace capstan::node
