// The state that a CP engine contributes to a backup.
#include <utility>

#include "core/storage/table_snapshot.h"
#include "cp/engine/engine_state.h"

namespace capstan::cp {

std::expected<std::unique_ptr<TableSnapshot>, Refusal> Engine::snapshot() {
  State& s = *state_;
  const auto refuse = [](Reason reason, const std::string& detail) {
    return std::unexpected(Refusal{reason, "refused: " + detail});
  };
  if (is_witness()) return std::unexpected(s.witness_refusal());
  if (s.removed) return refuse(Reason::kRemoved, s.removed_text());
  if (s.state_damaged) return refuse(Reason::kCorrupt, s.damage_text());
  if (!s.applied.index || s.installing || !knows_keyspaces()) {
    return refuse(Reason::kRecovering,
                  s.config.name + " is still loading its CP data. Retry, or use another node.");
  }
  if (s.applied.index != s.checkpointed.index) {
    s.machine.save({s.applied, s.raft->config_at(s.applied.index)});
  }
  auto rows = s.table.snapshot();
  if (!rows) return refuse(Reason::kRecovering, rows.error().context);
  return *std::move(rows);
}

}  // namespace capstan::cp
