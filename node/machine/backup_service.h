// Streams online backups of all replication groups of a node, one backup at a time. Further backups
// wait for their turn.
//
// A backup first waits for the writes that the other members have committed or announced. It then
// takes a snapshot of every store in the same turn, so the keyspace rules always match the data. If
// peers may hold more, the manifest says so. If the node's own data is incomplete, it is refused.
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "core/api/backup.h"
#include "engine/engine.h"
#include "node/machine/backup_format.h"

namespace capstan::node {

class GroupTable;

class BackupService {
 public:
  // Both arguments must outlive the service. Streams may outlive it.
  BackupService(const EngineConfig& config, GroupTable& groups);
  ~BackupService();
  BackupService(const BackupService&) = delete;
  BackupService& operator=(const BackupService&) = delete;

  // Never returns null: a refusal is the stream's first result. Requires root if auth is enabled.
  std::unique_ptr<BackupStream> open(const Caller& caller, std::function<void()> ready,
                                     BackupFormat format);
  void begin_turn();
  void tick(bool knows_keyspaces, bool owes_conflicts);
  // Cancels all backups and refuses later ones.
  void stop();
  // For the status: why the latest backup may lack writes. etcd clients cannot show a warning.
  const std::vector<std::string>& warnings() const { return warnings_; }

 private:
  class Stream;

  const EngineConfig& config_;
  GroupTable& groups_;
  // The node may have acknowledged the Raft entries up to this index before it restarted.
  std::optional<Index> recovered_index_;
  std::vector<Stream*> queue_;  // only the first one runs
  std::vector<std::string> warnings_;
  bool stopping_ = false, owes_conflicts_ = false;
};

}  // namespace capstan::node
