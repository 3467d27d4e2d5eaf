// Copy-on-write snapshots of the cells. A sync server reads one, so that all slices of a session
// show the same instant however long the transfer takes.
//
// A cell whose revision is not above the snapshot's is unchanged. Before its first change, it is
// copied to a temporary row in Space::kMeta, unless the reader does not need it. The copies are not
// logged, and checkpoints keep them out of memory. A snapshot pins no backend page.
//
// Invariant: snapshot numbers rise, also across restarts, and sweep() erases only the rows of
// numbers below that of the oldest open snapshot.
#pragma once

#include <bitset>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "ap/key/stored_key.h"
#include "ap/replica/cell.h"
#include "core/storage/table.h"

namespace capstan::ap {

class CellSnapshot {
 public:
  using Filter = std::function<bool(Bucket, const Cell&)>;

  // Takes the writes that a key's head lists. It is empty if the replica stores no keys.
  using KeyFilter = std::function<bool(Bucket, const VersionVector&)>;

  CellSnapshot(Table& table, std::uint64_t number, Revision revision, Filter is_needed,
               KeyFilter is_key_needed)
      : table_(table),
        number_(number),
        revision_(revision),
        is_needed_(std::move(is_needed)),
        is_key_needed_(std::move(is_key_needed)) {}

  // The cell as it was. nullopt: it did not exist, or it has changed and was not needed.
  std::optional<Cell> load(const std::string& key) const;
  // The same for a key, or null.
  std::unique_ptr<const StoredKey> load_key(const std::string& key) const;
  // Appends the keys that have a copy. The change index may no longer select them.
  void append_copied(Bucket bucket, std::vector<std::string>& out) const;
  // The reader is done with the buckets below `bucket`.
  void release_below(std::size_t bucket) { first_bucket_ = bucket; }

 private:
  friend class CellSnapshots;
  std::string prefix(Bucket bucket) const;

  Table& table_;
  const std::uint64_t number_;
  const Revision revision_;
  const Filter is_needed_;
  const KeyFilter is_key_needed_;
  std::size_t first_bucket_ = 0;
  std::bitset<kBuckets> has_copies_;
};

class CellSnapshots {
 public:
  explicit CellSnapshots(Table& table) : table_(table) {}
  // Finds the copies that earlier starts have left.
  void load();

  // The snapshot is open for as long as the caller keeps it.
  std::shared_ptr<CellSnapshot> open(Revision revision, CellSnapshot::Filter is_needed,
                                     CellSnapshot::KeyFilter is_key_needed = {});
  // Call this before a stored cell is replaced or erased.
  void before_change(Bucket bucket, const std::string& key, const Cell& cell) {
    if (!open_.empty()) copy(bucket, key, cell);
  }
  // Call this before a key is saved, with its stored notes and the writes of its stored head.
  void before_change(Bucket bucket, StoredKey& key, const VersionVector& seen, bool is_replicated);
  // Erases a limited number of the copies of closed snapshots.
  void sweep();

 private:
  void copy(Bucket bucket, const std::string& key, const Cell& cell);

  Table& table_;
  std::vector<std::weak_ptr<CellSnapshot>> open_;  // oldest first
  std::uint64_t next_number_ = 0;
  std::string swept_to_, copies_end_;  // every copy lies in this range of row names
};

}  // namespace capstan::ap
