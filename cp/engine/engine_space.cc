// Full disks: which requests are refused, and how the cluster works around a full member.
#include <algorithm>

#include "core/util/trace.h"
#include "cp/engine/engine_state.h"

namespace capstan::cp {
namespace {

constexpr Micros kFullDiskActionEvery = kSecond;

}  // namespace

// Returns true if that is a change.
bool Engine::State::note_disk_full(MemberId member, bool full) {
  return full ? full_members.insert(member).second : full_members.erase(member) > 0;
}

// Why a write cannot be accepted here. Puts pause before a quorum has used up its WAL, so that
// deletes can still be committed.
std::optional<std::string> Engine::State::space_refusal(bool adds_data) const {
  const auto refused = [](const std::string& cause) {
    return "refused: " + cause + " Writes resume automatically when space is freed.";
  };
  const auto nearly_full = [&](const std::string& name) {
    return refused("the disk of " + name +
                   " is nearly full. Not applied. Reads, deletes and compaction still work.");
  };
  if (replication_paused) return refused(replication_paused_text() + " Not applied.");
  if (!disk.deletes_allowed()) {
    return refused("the disk of " + config.name + " is full. Not applied.");
  }
  if (!adds_data) return std::nullopt;
  if (!disk.writes_allowed()) return nearly_full(config.name);
  if (full_members.empty() || !raft->is_leader()) return std::nullopt;
  const auto is_full = [this](MemberId member) {
    return member != config.self && full_members.contains(member);
  };
  const auto has_space = [&](MemberId voter) { return reaches(voter) && !is_full(voter); };
  const auto full = std::ranges::find_if(raft->config().voters, is_full);
  if (full == raft->config().voters.end() || has_quorum(raft->config(), has_space)) {
    return std::nullopt;
  }
  return nearly_full(name_of(*full));
}

std::string Engine::State::replication_paused_text() const {
  return "the disk of " + config.name + " is full, so it has paused replication. Use another node.";
}

void Engine::State::watch_space() {
  const bool full = !disk.writes_allowed();
  if (note_disk_full(config.self, full)) say_hello();
  if (disk.replication_allowed() || raft->is_leader()) replication_paused = false;
  if (!full || stopping || now.monotonic < full_disk_action_at) return;
  full_disk_action_at = now.monotonic + kFullDiskActionEvery;
  // Deletes free space only when they reach the backend.
  if (applied.index != checkpointed.index && !table.freezing()) checkpoint_due = true;
  if (!raft->is_leader()) return;
  for (const MemberId voter : raft->config().voters) {
    if (full_members.contains(voter) || !in_step(voter) || !raft->transfer_leadership(voter)) {
      continue;
    }
    return trace(Level::kWarn, "hands_over",
                 "the disk of " + config.name + " is nearly full; transferring leadership to " +
                     name_of(voter));
  }
}

}  // namespace capstan::cp
