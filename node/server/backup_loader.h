// Loads the rows of a backup into empty backends and adapts them to a new cluster.
//
// Rows are copied unchanged, except for those that describe the old members. The result depends
// only on the arguments, so members that restore the same backup start with equal replicas.
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "core/storage/base.h"
#include "cp/raft/message.h"
#include "engine/engine.h"

namespace capstan::node {

class BackupLoader {
 public:
  // `stores` has a backend for each store of the backup. `mode` is that of the cluster.
  BackupLoader(Mode mode, std::map<GroupId, Base*> stores)
      : mode_(mode), stores_(std::move(stores)) {}

  // Takes the rows of a BackupDecoder, and commits them in batches of bounded size.
  Status add(GroupId store, Change row);

  struct Loaded {
    cp::EntryId applied = {};                // the new Raft log starts after this entry
    std::vector<std::string> left_out = {};  // prefixes of AP keyspaces without a store
  };
  // A `revision_bump` above zero advances the revision of each store and compacts its history.
  Result<Loaded> finish(std::vector<Member> members, std::uint64_t revision_bump);

 private:
  Status flush();
  Loaded adapt_cp(Table& table, const std::vector<Member>& members, std::uint64_t bump) const;

  Mode mode_;
  std::map<GroupId, Base*> stores_;
  GroupId batch_store_;
  std::vector<Change> batch_;
  std::size_t batch_bytes_ = 0;
};

// The first WAL records of a restored CP store. They let the member vote from its first start.
std::vector<Record> restored_wal(cp::EntryId applied, MemberId self, NodeId node);

}  // namespace capstan::node
