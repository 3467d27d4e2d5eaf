// Reads the writes that a cluster lacks from the store of a stopped node, and encodes them as the
// requests of an import (ap/engine/importer.h).
//
// The requests carry the sync that the node would have served. A write therefore keeps its ID and
// its timestamp, merges as it would after a partition, and cannot be applied twice.
//
// Memory: the names of the missing rows, the writes to moved keys, the renewed numbers, and one
// slice.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "ap/engine/stranded_writes.h"
#include "ap/replica/saved_state.h"
#include "core/api/request.h"
#include "core/storage/base.h"
#include "core/util/limits.h"

namespace capstan::ap {

class ImportSource {
 public:
  // The importing replica.
  struct Target {
    VersionVector held;
    bool stores_keys = false;
  };

  // `store` must outlive the source. Without a target, every write is missing that is not known to
  // have reached all members.
  // The writes to a key that `has_moved` to another store become entries of the conflict log.
  // So do the renewed contents that `keep_lost` leaves in its argument, which has one list per key.
  using LostFilter = std::function<void(std::vector<std::vector<Loss>>& keys)>;
  using KeyTest = std::function<bool(const std::string& key)>;
  static Result<ImportSource> open(const BaseView& store, const std::optional<Target>& target,
                                   const KeyTest& has_moved = nullptr,
                                   const LostFilter& keep_lost = nullptr);

  // The import is complete when a replica covers this vector.
  const VersionVector& writes() const { return state_.vector; }
  // The importing replica must cover this vector, because the requests leave these writes out.
  const VersionVector& omitted() const { return omitted_; }
  // The client keys with a missing write, in ascending order.
  const std::vector<std::string>& keys() const { return keys_; }
  // The same for the keys that have moved, which keys() omits.
  const std::vector<std::string>& moved_keys() const { return moved_keys_; }
  // Whether the conflict log can hold all their writes.
  bool fits_conflict_log() const { return moved_bytes_ <= kConflictLogBytesMax / 2; }
  // Whether a missing write changes a user or a role.
  bool changes_users() const { return changes_users_; }

  // These pass the requests to `send` in order, until it returns false. `session` is a random
  // number. The conflicts must be sent first, because the sync marks the moved writes as seen.
  using Send = std::function<bool(const ImportRequest&)>;
  Status each_conflict_request(std::uint64_t session, const Send& send) const;
  Status each_request(std::uint64_t session, const Send& send,
                      std::size_t slice_bytes = kSyncSliceBytes) const;

 private:
  ImportSource(const BaseView& store, SavedState state)
      : store_(&store), state_(std::move(state)) {}

  const BaseView* store_;
  SavedState state_;
  VersionVector omitted_;
  std::array<std::vector<std::string>, kBuckets> rows_;
  std::array<std::size_t, kBuckets> bytes_{};
  std::vector<std::string> keys_, moved_keys_;
  std::vector<Loss> moved_;
  std::size_t moved_bytes_ = 0;
  bool changes_users_ = false, stores_keys_ = false, converts_ = false;
};

}  // namespace capstan::ap
