// The values that a node's lifecycle stores and sends. lifecycle_formats.cc declares their bytes.
//
// A decoder ignores bytes after the last field, so that a later release can append fields.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "core/api/group_id.h"
#include "core/util/time.h"
#include "core/util/types.h"
#include "crdt/version_vector.h"

namespace capstan::node {

// The creation of a cluster. The cluster ID derives from the flags, so it cannot tell two clusters
// with the same flags apart. A cluster that a release before 0.3.0 created has no founders.
struct Founding {
  static constexpr std::size_t kFoundersMax = 256;

  std::uint64_t id = 0;               // random; 0 without founders
  Micros time = 0;                    // wall clock; 0 for a restored cluster
  std::vector<NodeId> founders = {};  // the data directories that took part; sorted
  bool complete = false;              // all members have been connected to one of them

  static Founding by(std::vector<NodeId> disks, Micros time);
  // Members that restore the same backup with the same flags get the same founding.
  static Founding restored(ClusterId cluster);
  bool is_restored() const { return id != 0 && time == 0; }
  // Members that found a cluster together can see different founders, but never disjoint ones.
  bool shares_founder(const Founding& other) const;
  bool is_related(const Founding& other) const { return id == other.id || shares_founder(other); }
  bool precedes(const Founding& other) const;
  // A cluster that has had all members is earlier than an unrelated one that has not. If the clocks
  // disagree, this corrects `time`, by which every release merges. Returns whether it did.
  bool backdate(const Founding& other);
  // Keeps the earlier ID. The order of merges does not affect the ID.
  void merge(const Founding& other);
  friend bool operator==(const Founding&, const Founding&) = default;
};

using AddressKey = std::uint64_t;  // the hash of a normalised HOST:PORT

// The data directories and peer addresses that the members of a cluster have had, oldest first.
struct Roster {
  static constexpr std::size_t kDisksMax = 256, kAddressesMax = 512;

  std::vector<NodeId> disks = {};
  std::vector<AddressKey> addresses = {};
  bool complete = false;            // it has once had a directory of every member
  std::uint64_t restored_list = 0;  // the hash of the addresses in its restore; 0 without one

  bool empty() const { return disks.empty() && addresses.empty(); }
  friend bool operator==(const Roster&, const Roster&) = default;
};

// The evidence by which a node is admitted (node/lifecycle/admission.h).
struct MembershipClaim {
  struct Listed {
    MemberId member;
    AddressKey address = 0;
    friend bool operator==(const Listed&, const Listed&) = default;
  };

  ClusterId cluster = {};
  MemberId member = {};
  NodeId disk = {};
  bool joins = false;     // its first member list came from a running cluster
  bool has_data = false;  // it has a founding, or a corrupted record
  std::optional<Founding> founding = {};
  std::uint64_t members = 0;
  Roster roster = {};                // of an empty node: its directory and its member list
  std::vector<AddressKey> own = {};  // at which this directory runs or has run
  std::vector<Listed> listed = {};   // where it expects each present member
  bool is_partial = false;           // not sent: it derives from a member list alone
  friend bool operator==(const MembershipClaim&, const MembershipClaim&) = default;
};

struct LifecycleRecord {
  std::optional<Founding> founding = {};  // nullopt until the node has founded or met a cluster
  bool new_disk = false;                  // the node has never been ready on this directory
  std::map<GroupId, bool> filled = {};    // by AP store; without an entry: !new_disk
  std::string conflict = {};              // why the node must not serve again
  bool was_damaged = false;               // it replaces a damaged record; reset with new_disk
  std::vector<MemberId> holders = {};     // AP, until it has a founding: the peers that have data
  Roster roster = {};                     // empty without a founding, and before release 0.5.0
  friend bool operator==(const LifecycleRecord&, const LifecycleRecord&) = default;
};

// Decides which of two nodes waits for the other's writes (node/lifecycle/backlog.h).
struct Presence {
  enum class Side : std::uint8_t { kReturning, kMinority, kMajority };
  Side side = Side::kReturning;
  std::uint64_t writes = 0;  // that the AP stores of the node hold; exact for a minority
};

// Part of the peer handshake.
struct LifecycleGreeting {
  std::uint64_t run = 0;  // random for each process
  std::optional<Founding> founding = {};
  std::uint64_t members = 0;  // of the sender's cluster; 0: the sender is no full member yet
  bool was_damaged = false;   // as in its record
  std::optional<Presence> presence = {};  // nullopt before release 0.4.0
  MemberId awaited = {};  // a member with data, which keeps the empty sender from founding
  std::optional<MembershipClaim> claim = {};  // nullopt before release 0.5.0
};

struct ReplicaReport {
  GroupId store;
  bool filled = false;
  VersionVector held = {};    // durable at the sender
  VersionVector stable = {};  // every member has once reported these writes durable
  std::uint64_t bytes = 0;    // the size of the store
};

// Sent over a link. A notice that `asks` is answered by one with reports.
struct LifecycleNotice {
  bool asks = false;
  std::optional<Founding> founding = {};
  std::optional<std::vector<ReplicaReport>> replicas = {};
  MemberId awaited = {};  // as in the greeting
};

std::string encode_lifecycle(const LifecycleRecord& record);
std::string encode_lifecycle(const LifecycleGreeting& greeting);
std::string encode_lifecycle(const LifecycleNotice& notice);
// Each returns nullopt for malformed input.
std::optional<LifecycleRecord> decode_lifecycle_record(ByteView bytes);
std::optional<LifecycleGreeting> decode_lifecycle_greeting(ByteView bytes);
std::optional<LifecycleNotice> decode_lifecycle_notice(ByteView bytes);

}  // namespace capstan::node
