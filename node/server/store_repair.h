// Replaces the corrupted LMDB backend of one store, so that the peers can rebuild it.
//
// Corruption shows as a failed read, checkpoint or scrub, or as a crash inside LMDB. The process
// marks the affected store and executes itself again. The next start quarantines that backend and
// opens an empty one. All state is in the store's directory, where a signal handler can read it:
//
//   replicated, standalone   whether the peers could rebuild the store
//   base.quarantined         the corrupted backend, kept until the rebuild is complete
#pragma once

#include <optional>
#include <string>

#include "core/util/result.h"

namespace capstan::node {

// Records the command line and handles crashes inside LMDB. Later calls have no effect.
void enable_store_repair();
// Executes the recorded command line again. It returns only if that fails.
void restart_server();

// Returns nullopt if the directory has neither marker.
std::optional<bool> is_replicated(const std::string& directory);
Status mark_replicated(const std::string& directory, bool replicated);

// Restarts the process if the error is corruption and the store is replicated. It returns if the
// store is already being rebuilt, because repeated corruption indicates a failing disk.
void restart_to_repair(const std::string& directory, const Error& error);

bool is_rebuilding(const std::string& directory);
Status finish_rebuild(const std::string& directory);

}  // namespace capstan::node
