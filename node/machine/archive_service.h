// Serves the part of the conflict log that is in the Raft log: the entries of AP stores that have
// ended (node/machine/conflict_archiver.h), followed by the orphans.
//
// It also fills that archive from stores that no engine has open: those of an import, and those
// that an earlier release or a mode conversion has set aside.
#pragma once

#include <memory>
#include <string>
#include <vector>

#include "ap/engine/import_chunks.h"
#include "node/machine/conflict_archiver.h"
#include "node/machine/stores.h"

namespace capstan::node {

// The writes of an ended AP store that the log has as rows or as orphans.
VersionVector writes_known_to_log(const cp::Keyspaces& log, Epoch store);

// No function may be called while the log is applying an entry. The caller checks the permissions.
class ArchiveService {
 public:
  ArchiveService(const EngineConfig& config, cp::Engine& log, Stores& stores)
      : config_(config), log_(log), stores_(stores) {}

  Reply list(const ConflictsRequest& request) const;
  void import(const ImportRequest& request, Answer answer);

  // Call this while the node is ready, because a converted store may become a replica until then.
  void advance(Micros monotonic);
  bool is_busy() const { return current_ != nullptr || !unlisted_.empty(); }

 private:
  struct SetAside {
    std::string path;
    ConflictArchiver archiver;
    bool is_read = false, has_failed = false;
  };

  const EngineConfig& config_;
  cp::Engine& log_;
  Stores& stores_;
  ap::ImportChunks chunks_;
  bool has_looked_ = false;
  std::vector<Stores::Unlisted> unlisted_;
  std::shared_ptr<SetAside> current_;
};

}  // namespace capstan::node
