// Takes the snapshot for a backup from the data directory of a stopped node.
//
// Each store is locked and recovered as at a start, but its backend is not changed. All Raft
// entries in the WAL are applied, because any of them may have been committed by the lost members.
// Orphans that the node has not reported yet are added to the Raft state, as its report would.
#pragma once

#include <cstdint>
#include <list>
#include <string>

#include "core/api/keyspace.h"
#include "cp/state/state_machine.h"
#include "engine/engine.h"
#include "node/machine/backup_format.h"
#include "node/startup/data_dir.h"

namespace capstan::node {

// The directory of a store within a node's data directory.
std::string store_directory(const std::string& root, const BackupManifest& manifest, GroupId id);

class OfflineBackup {
 public:
  // An import also gets the AP stores that a switch has ended, and no warning about the Raft log.
  enum class Purpose : std::uint8_t { kRestore, kImport };
  explicit OfflineBackup(std::string path, Purpose purpose = Purpose::kRestore)
      : path_(std::move(path)), purpose_(purpose) {}

  // Call it once. The snapshot must not outlive this object. A backend that fails during WAL replay
  // ends the process with an error message.
  Result<NodeSnapshot> snapshot();
  std::uint64_t replayed_entries() const { return replayed_entries_; }
  // After snapshot(): the ID as the status gives it, or "" if the directory has none.
  std::string founding_id() const;

 private:
  std::string directory(GroupId id) const { return store_directory(path_, snapshot_.manifest, id); }
  void warn(GroupId id, const std::string& text);
  Result<DataDir*> open(GroupId id);
  Status add(BackupStore store, Table& table, Revision revision);
  Status add_cp_store();
  Status add_orphans(cp::StateMachine& machine, const KeyspaceRule& rule, Term term);
  Status add_ap_store(const KeyspaceRule& rule);
  Status add_keyspaces();

  std::string path_;
  Purpose purpose_;
  Identity identity_;
  std::list<DataDir> stores_;
  Recovered default_wal_;  // of an AP default store, which can also hold orphans
  NodeSnapshot snapshot_;
  KeyspaceRules rules_;
  Epoch last_epoch_{1};
  bool uses_raft_ = false;
  std::uint64_t replayed_entries_ = 0;
};

}  // namespace capstan::node
