// The state that an AP engine contributes to a backup.
#include <utility>

#include "ap/engine/engine_state.h"
#include "core/storage/table_snapshot.h"

namespace capstan::ap {

std::expected<std::unique_ptr<TableSnapshot>, Refusal> Engine::snapshot() {
  State& s = *state_;
  if (auto refusal = s.refusal(false)) return std::unexpected(*std::move(refusal));
  if (s.replica.keeps_back()) {
    return std::unexpected(
        Refusal{Reason::kRecovering,
                "refused: " + s.config.name +
                    " must reach every member to finish repairing its replica. Use another node."});
  }
  s.replica.save();
  s.names.save();
  auto rows = s.table.snapshot();
  if (rows) return *std::move(rows);
  return std::unexpected(Refusal{Reason::kRecovering, "refused: " + rows.error().context});
}

std::vector<Engine::PeerProgress> Engine::peer_progress() const {
  const State& s = *state_;
  std::vector<PeerProgress> peers;
  for (const MemberId id : s.members.peers()) {
    // An unreachable member may have finished joining, unless this node has never seen it.
    if (!s.members.counts(id) && !s.membership.silent_ticks(id)) continue;
    peers.push_back(
        {s.names.member(id), s.membership.reachable(id), s.replica.met(id), s.replica.held_by(id)});
  }
  return peers;
}

}  // namespace capstan::ap
