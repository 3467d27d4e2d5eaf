// The change index: which keys changed under which dot, for every dot that some member may still
// miss. It answers "what do you hold that this vector does not cover?" in the size of the answer.
//
// A key stands here once, under its present dot: what was overwritten is never sent. Entries leave
// when their dot is stable (ap/replica/replica.h), so the size follows the lag of the slowest
// member. An entry starts in YoungChanges, and moves to the trees if it stays or a sync needs it.
// spill() moves it on to StoredChanges.
#pragma once

#include <absl/container/btree_map.h>

#include <array>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "ap/replica/stored_changes.h"
#include "ap/replica/young_changes.h"
#include "ap/wire/message.h"
#include "core/util/limits.h"
#include "crdt/version_vector.h"

namespace capstan::ap {

class ChangeIndex {
 public:
  explicit ChangeIndex(Table& table) : stored_(table) {}
  void load() { stored_.load(); }
  // As add(), for an entry that a start finds in the data. It does not change the table.
  void restore(Bucket bucket, const Dot& dot, ByteView key, bool deletes);

  void add(Bucket bucket, const Dot& dot, ByteView key, bool deletes);
  void remove(Bucket bucket, const Dot& dot);
  // Moves all entries to the table if memory_bytes() exceeds `bytes_max`. It needs cluster
  // version 5.
  void spill(std::size_t bytes_max);
  // Moves each entry for which `name_for` has a result to the bucket of that name.
  using Renamer = std::function<std::optional<std::string>(const std::string& key)>;
  void rename(const Renamer& name_for);

  // Keys of `bucket` whose present dot `seen` does not cover, by actor and sequence.
  // Dots beyond `limit` are omitted.
  void missing(Bucket bucket, const VersionVector& seen, std::vector<std::string>& out,
               const VersionVector* limit = nullptr) const;

  // Keys whose present dot is of `actor` and not above `upto`.
  void of(const Actor& actor, Sequence upto, std::vector<std::string>& out) const;

  // How many keys `seen` does not cover, of all buckets. Beyond `exact_max` only some buckets are
  // counted, and taken for the rest: keys are spread by their hash.
  std::uint64_t count_missing(const VersionVector& seen, std::uint64_t exact_max) const;

  // Removes entries that `stable` covers, at most `limit` of them; hands out those of tombstones.
  // True when none is left.
  bool trim(const VersionVector& stable, std::size_t limit,
            const std::function<void(Bucket, const Dot&, const std::string& key)>& tombstone);

  std::size_t size() const { return count_missing({}, UINT64_MAX); }
  std::size_t memory_bytes() const { return bytes_ + young_.bytes(); }

 private:
  struct Entry {
    std::string key;
    bool deletes = false;

    std::size_t bytes() const { return sizeof(Sequence) + sizeof(Entry) + key.size(); }
  };
  // Most writes put one in and take one out, anywhere: with a node of its own for each they would
  // wait for memory at every step.
  using Changed = absl::btree_map<Sequence, Entry>;

  void add_to_tree(Bucket bucket, const Dot& dot, ByteView key, bool deletes) const;
  void evict_young(std::size_t bytes_max) const;

  // A query by bucket first moves the young entries to the trees.
  mutable YoungChanges young_;
  mutable std::array<std::map<Actor, Changed>, kBuckets> buckets_;
  mutable std::size_t bytes_ = 0;  // of the trees
  StoredChanges stored_;
};

}  // namespace capstan::ap
