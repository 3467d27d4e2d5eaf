// What the engines of a node know, in the terms that its lifecycle decides by. Pointers are valid
// for the call that receives them.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "core/api/group_id.h"
#include "core/util/time.h"
#include "core/util/types.h"
#include "crdt/version_vector.h"

namespace capstan::node {

// The membership as the default group knows it.
struct MemberFacts {
  struct Entry {
    MemberId id;
    std::string name = {};
    bool holds_data = true;    // false for a witness, and for a member that is still joining
    std::string address = {};  // as in Member::peer
  };
  std::vector<Entry> present;          // includes this node while it is a member
  std::vector<MemberId> removed = {};  // CP: only committed removals
  bool grown = false;                  // AP: the members are not those of the first start
};

// What the peer transport knows, apart from links and refusals.
struct NetworkFacts {
  bool has_open_handshake = false;  // a member's host has accepted a connection that is no link yet
  bool address_is_taken = false;    // another node answers at the only address in --join
};

struct NodeFacts {
  // This node's place in the default group.
  enum class Standing : std::uint8_t {
    kEmpty,       // CP: Raft has not formed, and has not heard of a cluster
    kJoining,     // added, but no full member yet
    kRecovering,  // a member that has lost data
    kMember,
    kLeaving,
    kRemoved,
  };
  struct Copy {
    std::uint64_t done_bytes = 0, total_bytes = 0;
  };

  Now now;
  Standing standing = Standing::kMember;
  bool available = true;  // the default group can serve: in CP it has a quorum
  // Whether the default keyspace can serve, if it has left that group.
  std::optional<bool> default_available = {};
  bool log_recovering = false;        // the CP store has lost data, or installs a snapshot
  bool log_behind = false;            // it has a leader, but is too far behind to commit
  std::vector<NodeId> founders = {};  // CP: the disks that formed Raft, if this is one of them
  std::optional<Copy> log_copy = {};  // that the CP store is receiving
  std::string conflict = {};          // the committed log conflicts with the leader's
  std::string keyspace_problem = {};  // why some keyspace cannot be served
  bool keyspace_opening = false;      // the problem is only that its store is not open yet
  std::string level_problem = {};     // why the cluster's default level keeps the node unready
  bool witness = false;
  bool handed_over = false;  // the members have all its AP writes, or it never had any
};

// One AP store.
struct ReplicaFacts {
  struct Peer {
    MemberId member;
    bool synced = false;  // a heartbeat with the same membership is covered here
    NodeId disk = {};     // of its last heartbeat; 0: none since this node started
    const VersionVector* claimed = nullptr;  // in that heartbeat
  };
  GroupId store;
  const VersionVector* held = nullptr;  // durable
  const VersionVector* stable = nullptr;
  std::uint64_t bytes = 0;
  bool complete = true;  // false while the engine is joining, quarantined or removed
  std::vector<Peer> peers = {};
  bool retired = false;    // it no longer replicates
  bool corrupted = false;  // it replaces a corrupted backend, and has not been filled since
  bool exchanges_contents = false;  // of keys that one side has renewed and another has expired
};

}  // namespace capstan::node
