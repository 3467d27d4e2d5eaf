// Reads the writes that a cluster lacks from the store of a stopped node, and encodes them as the
// requests of an import (ap/engine/importer.h).
//
// The requests carry the sync that the node would have served. A write therefore keeps its ID and
// its timestamp, merges as it would after a partition, and cannot be applied twice.
//
// Memory: the names of the missing rows, and one slice.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "ap/replica/saved_state.h"
#include "core/api/request.h"
#include "core/storage/base.h"
#include "core/util/limits.h"

namespace capstan::ap {

class ImportSource {
 public:
  // `store` must outlive the source. `held` is the version vector of the importing replica. Without
  // one, every write is missing that is not known to have reached all members.
  static Result<ImportSource> open(const BaseView& store, std::optional<VersionVector> held);

  // The import is complete when a replica covers this vector.
  const VersionVector& writes() const { return state_.vector; }
  // The importing replica must cover this vector, because the requests leave these writes out.
  const VersionVector& omitted() const { return omitted_; }
  // The client keys with a missing write, in ascending order.
  const std::vector<std::string>& keys() const { return keys_; }
  // Whether a missing write changes a user or a role.
  bool changes_users() const { return changes_users_; }

  // Passes the requests to `send` in order, until it returns false. `session` is a random number.
  Status each_request(std::uint64_t session, const std::function<bool(const ImportRequest&)>& send,
                      std::size_t slice_bytes = kSyncSliceBytes) const;

 private:
  ImportSource(const BaseView& store, SavedState state)
      : store_(&store), state_(std::move(state)) {}

  const BaseView* store_;
  SavedState state_;
  VersionVector omitted_;
  std::array<std::vector<std::string>, kBuckets> rows_;
  std::array<std::size_t, kBuckets> bytes_{};
  std::vector<std::string> keys_;
  bool changes_users_ = false;
};

}  // namespace capstan::ap
