// Decides which entries and snapshots a follower accepts from the leader.
#include <algorithm>
#include <cstdlib>

#include "core/util/trace.h"
#include "cp/engine/engine_state.h"
#include "cp/engine/records.h"

namespace capstan::cp {
namespace {

bool adds_data(const Entry& entry) {
  if (entry.kind != EntryKind::kCommands || !entry.data) return false;
  for (Reader in(*entry.data); in.ok() && !in.done();) {
    const std::optional<Command> command = decode_command(in.bytes());
    if (!command) continue;
    const auto* step = std::get_if<KeyspaceStep>(&command->body);
    if (step != nullptr ? !step->rows.empty() : takes_space(command->body)) return true;
  }
  return false;
}

}  // namespace

void Engine::State::halt_at(Index index) {
  halted = true;
  const std::string message =
      config.name + " cannot decode Raft log entry " + std::to_string(index.value) +
      ", and skipping it would corrupt this replica. A newer version of Capstan probably wrote "
      "it. Start this node with the version that the other members run.";
  trace(Level::kError, "undecodable_entry", message);
  if (!config.incompatible) std::abort();
  config.incompatible(message);
}

// Removes the entries that this node cannot store. The leader sends them again, as after a packet
// loss. Returns false if nothing is left of the message.
bool Engine::State::admit(Message& message) {
  if (std::holds_alternative<SnapshotChunk>(message.body)) {
    replication_paused = !disk.replication_allowed();
    return !replication_paused;
  }
  auto* append = std::get_if<Append>(&message.body);
  if (append == nullptr || append->entries.empty()) return true;
  std::vector<Entry>& entries = append->entries;
  const auto unreadable = std::ranges::find_if_not(entries, is_readable);
  if (unreadable != entries.end() && unreadable->index <= append->commit) {
    halt_at(unreadable->index);
    return false;
  }
  entries.erase(unreadable, entries.end());
  // Raft rejects a message that does not continue the log, which slows the leader down to probing.
  if (!disk.replication_allowed() &&
      (raft->log().holds(append->prev) || append->prev.index < raft->commit())) {
    const auto no_room = std::ranges::find_if(entries, [this](const Entry& entry) {
      const bool stored = entry.index <= raft->commit() || raft->log().holds(entry.id());
      return !stored && (!disk.deletes_allowed() || adds_data(entry));
    });
    replication_paused = no_room != entries.end();
    entries.erase(no_room, entries.end());
  }
  return !entries.empty();
}

}  // namespace capstan::cp
