// Takes backups of random nodes during faults and restores each complete one into a new cluster.
//
// The CP keys must equal the history at the backup's revision. Every keyspace must serve again and
// hold each value that the node had both before and after the snapshot. A backup without warnings
// must include all Raft entries that any node had applied when it was requested.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <string>

#include "core/api/backup.h"
#include "tests/sim/cluster.h"
#include "tests/sim/truth_keeper.h"

namespace capstan::sim {

class Backups {
 public:
  // An AP string has its write too, because a client can restore an earlier value.
  using Strings = std::map<std::string, std::pair<std::string, Dot>>;

  Backups(Cluster& cluster, const TruthKeeper& truth) : cluster_(cluster), truth_(&truth) {}
  explicit Backups(Cluster& cluster) : cluster_(cluster) {}  // for an AP cluster
  void start();
  void stop() { stopped_ = true; }

 private:
  void begin();
  void pull(std::uint64_t number);
  void later();
  // Each returns the first violation, or an empty string.
  std::string check();
  std::string check_history(const Base& base, Index index, Revision at) const;

  Cluster& cluster_;
  const TruthKeeper* truth_ = nullptr;
  Strings expected_;
  Index applied_;         // by any node, at the request
  bool started_ = false;  // the first piece has arrived
  std::unique_ptr<BackupStream> stream_;
  std::string file_;
  int node_ = 0;
  std::uint64_t life_ = 0;    // of the node
  std::uint64_t number_ = 0;  // of this backup
  bool stopped_ = false;
};

}  // namespace capstan::sim
