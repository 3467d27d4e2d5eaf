#include "node/lifecycle/replica_fill.h"

#include <algorithm>

namespace capstan::node {

void ReplicaFill::take(MemberId from, const ReplicaReport& report) {
  const auto [at, is_first] = reports_.try_emplace(from);
  if (is_first || at->second.first.filled != report.filled) at->second.first = report;
  at->second.latest = report;
}

bool ReplicaFill::is_done(const ReplicaFacts& own, const std::vector<Source>& sources) const {
  bool has_filled_source = false, covers_all = true;
  for (const Source& source : sources) {
    const auto peer = std::ranges::find(own.peers, source.member, &ReplicaFacts::Peer::member);
    const bool synced = peer != own.peers.end() && peer->synced;
    const auto found = reports_.find(source.member);
    if (source.connected && !source.reports) {
      if (!synced) return false;
      has_filled_source = true;
    } else if (found == reports_.end()) {
      if (source.connected && !source.answered) return false;
      covers_all = false;
    } else {
      const auto& [first, latest] = found->second;
      const bool covered = own.held->covers(first.held) || own.held->covers(latest.held);
      if (latest.filled && !covered) return false;
      // The sync brings the membership, which says whether the cluster has keyspaces.
      has_filled_source = has_filled_source || (latest.filled && synced);
      covers_all = covers_all && covered && synced;
    }
  }
  return has_filled_source || (covers_all && own.complete && !(own.corrupted && sources.empty()));
}

std::uint64_t ReplicaFill::total_bytes() const {
  std::uint64_t most = 0;
  for (const auto& [peer, reports] : reports_) most = std::max(most, reports.latest.bytes);
  return most;
}

}  // namespace capstan::node
