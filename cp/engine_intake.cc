// Decides which entries and snapshots a follower accepts from the leader.
#include <algorithm>
#include <cstdlib>

#include "core/trace.h"
#include "cp/engine_state.h"
#include "cp/records.h"

namespace capstan::cp {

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
  auto* append = std::get_if<Append>(&message.body);
  if (append == nullptr || append->entries.empty()) return true;
  std::vector<Entry>& entries = append->entries;
  const auto unreadable = std::ranges::find_if_not(entries, is_readable);
  if (unreadable != entries.end() && unreadable->index <= append->commit) {
    halt_at(unreadable->index);
    return false;
  }
  entries.erase(unreadable, entries.end());
  return !entries.empty();
}

}  // namespace capstan::cp
