// The admission rule: whether two nodes belong to one cluster. It does no I/O.
//
// Names prove nothing, because cluster IDs and member IDs derive from them. Each node presents a
// MembershipClaim instead, and one of these tests must hold:
//
//   1. Common history. The nodes share a random founding, or know a common data directory.
//   2. Replacement. One node can stand for a lost disk of the other's cluster. It runs at the
//      address of its member, and all its other addresses are, or were, addresses of that cluster.
//      It is empty, or its own cluster has never run with as many members as the other has.
//   3. One restore. Both clusters come from the same backup with the same addresses, and each node
//      runs where the other expects it.
//   4. No record yet. A restore, an upgrade, a corrupted record or a join has left both foundings
//      inconclusive, and the nodes have not met all members since. Most of their addresses agree.
//
// Otherwise the nodes are strangers. A stranger gets no link, no member list and no snapshot, and
// its refusals change no state of a member.
//
// Invariants:
//   A1  The result is symmetric, so both nodes refuse and both log it.
//   A2  Addresses never separate two nodes with a common history, so members can move freely.
//   A3  Two clusters that have each run with all of the same members are strangers at any address.
#pragma once

#include <cstdint>
#include <string>

#include "node/lifecycle/lifecycle_formats.h"

namespace capstan::node {

struct Admission {
  enum class Reason : std::uint8_t {
    kSameCluster,
    kOtherHistory,    // both nodes have data
    kForeignList,     // an empty node lists an address that the other node does not know
    kUnknownAddress,  // an empty node does not run at the address of its member
  };
  Reason reason = Reason::kSameCluster;
  bool is_ours = false;  // which node is the empty one

  bool is_stranger() const { return reason != Reason::kSameCluster; }
};

Admission judge_admission(const MembershipClaim& ours, const MembershipClaim& theirs);

struct NamedClaim {
  const std::string &name, &address;
  const MembershipClaim& claim;
};
// Names both nodes with their addresses and identities, and gives the remedy.
std::string stranger_text(const Admission& admission, const NamedClaim& ours,
                          const NamedClaim& theirs);

}  // namespace capstan::node
