// Decides from refused handshakes whether the cluster has rejected this node. It does no I/O.
//
// Only answers from addresses that this node dialled count, and silence never does. A node that was
// never part of its cluster is rejected by any refusal. An established member is rejected only by a
// majority of its own cluster, so a misconfigured node cannot stop it. One member's report of a
// removal or of a second process is enough.
//
// It also remembers the holders: the peers that have the data of a cluster, or that have refused
// this node without saying whether they do, as in a failed TLS handshake.
//
// Invariant: a peer stays a holder until it says itself that it is empty.
#pragma once

#include <cstddef>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "core/api/peer_greeting.h"

namespace capstan::node {

class PeerRejections {
 public:
  // A member that still refuses repeats its refusal sooner than this.
  static constexpr Micros kRepeatedWithin = 2 * kSecond;

  void refused(MemberId by, bool same_cluster, PeerRefusal refusal, Micros now);
  void connected(MemberId peer, bool has_data = false);
  // The peer has shown its data in another way than by a link or a refusal.
  void add_holder(MemberId peer);
  // Drops the refusals of former members. If the node has a link, a report of a second process
  // expires, because the member that made it may be gone.
  void expire(const std::vector<MemberId>& members, bool has_link, Micros now);

  bool empty() const { return refusals_.empty(); }
  // A member of this cluster reports that this node was removed.
  bool removed() const;
  // A member's report that another process runs as this member.
  std::optional<std::string> duplicate() const;
  std::optional<PeerRefusal> with_cause(PeerRefusal::Cause cause) const;
  // Whether this peer has refused because its cluster ID differs.
  bool in_other_cluster(MemberId peer) const;
  // The reason, for a node without links. `members` includes this node.
  std::optional<std::string> rejection(bool established, std::size_t members) const;
  // The last refusal of each holder. Its text is empty if the holder has not refused this node, and
  // its `data` is kUnknown if the holder may be empty.
  const std::map<MemberId, PeerRefusal>& holders() const { return holders_; }

 private:
  struct Entry {
    PeerRefusal refusal;
    Micros at = 0;
    bool from_member = false, removed = false, duplicate = false;
    bool outdated = false;  // another peer has accepted this node since
  };
  std::map<MemberId, Entry> refusals_;
  std::map<MemberId, PeerRefusal> holders_;
};

}  // namespace capstan::node
