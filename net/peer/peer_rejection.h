// Decides from refused handshakes whether the cluster has rejected this node. It does no I/O.
//
// Only answers from addresses that this node dialled count, and silence never does. A node that was
// never part of its cluster is rejected by any refusal. An established member is rejected only by a
// majority of its own cluster, so a misconfigured node cannot stop it.
#pragma once

#include <cstddef>
#include <map>
#include <optional>
#include <string>
#include <string_view>

#include "core/util/types.h"

namespace capstan::net {

// A refusal is plain text, so these parts of it are protocol. Release 0.1.0 sends them too.
inline constexpr std::string_view kRefusalOfRemoved = " was removed from the cluster";
inline constexpr std::string_view kRefusalOfOtherCluster = " is not in the same cluster as ";
inline constexpr std::string_view kRefusalOfWrongAddress = ": check --join";

class PeerRejections {
 public:
  void refused(MemberId by, bool same_cluster, std::string reason);
  void connected(MemberId peer);
  void forget(MemberId peer) { refusals_.erase(peer); }

  // A member of this cluster reports that this node was removed.
  bool removed() const;
  // The reason, for a node without links. `members` includes this node.
  std::optional<std::string> rejection(bool established, std::size_t members) const;

 private:
  struct Entry {
    std::string reason;
    bool from_member = false, removed = false;
  };
  std::map<MemberId, Entry> refusals_;
};

}  // namespace capstan::net
