// Level 3: what a new node begins with, row by row as it lies in another member's base. What came
// since it is sent as cells (ap/replica/sync_server.h), like everybody who was away for a while.
//
// Cells alone would do, but they come in the order of their hashes, and each is looked up on both
// sides and merged: that takes three times as long.
//
// The copy has the cells, what follows from them, and which writes they cover. What its owner knew
// of itself and of the group stays behind: who begins with it joins as one that has nothing.
#pragma once

#include <memory>
#include <optional>
#include <vector>

#include "ap/replica/saved_state.h"
#include "core/storage/base_walk.h"
#include "core/util/cluster_version.h"

namespace capstan::ap {

class BaseCopy {
 public:
  // Nullopt: nothing was ever checkpointed there, or the checkpoint has provisional writes. Their
  // timestamps may still be lowered, so no other replica may get them.
  static std::optional<BaseCopy> open(std::unique_ptr<BaseView> view, ClusterVersion version);

  // As BaseWalk::next(); the facts come in the last slice.
  Result<bool> next(std::size_t bytes, std::vector<Change>& out);

 private:
  BaseCopy(const SavedState& state, const DeletedKeys& deleted, BaseWalk rows);

  std::vector<Change> facts_;
  BaseWalk rows_;
};

}  // namespace capstan::ap
