// The short history of the keys that only Redis clients write, from cluster version 5.
//
// No Redis command reads an old revision. A Redis write therefore marks the earlier changes of its
// key as free (cp/state/history.h), unless an etcd client has written the key. The leader releases
// these changes through the log, and a sweep then erases them (cp/state/sweep_batch.h).
//
//     put a 1   SET k x   put a 2   SET k y   │ released     the history of `a` stays whole
//                  └──── erased ───────┘
//
// This class records where such writes have happened, as a bounded number of key ranges. A read or
// a watch of an older revision is refused as compacted if it overlaps one. When ranges are merged,
// those with the longest common prefix go first, so unrelated prefixes stay apart.
//
// Invariants:
//   - Each key that has lost or will lose a change is in a range, whose revision is not earlier.
//   - The state depends only on the applied commands. A command that is rolled back changes
//   nothing.
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <string>

#include "core/api/key_range.h"
#include "core/storage/table.h"

namespace capstan::cp {

class RedisHistory {
 public:
  static constexpr std::size_t kRangesMax = 1024;

  void load(const Table& table);
  void save(Table& table);

  // The running command frees about `bytes` of a key's history. It ends with one of the next two.
  void add(ByteView key, std::size_t bytes);
  void commit(Revision revision);
  void roll_back();

  // `bytes` is what total_bytes() was at that revision.
  void release(Revision revision, std::uint64_t bytes);
  Revision released() const { return released_; }
  std::uint64_t released_bytes() const { return released_bytes_; }
  std::uint64_t total_bytes() const { return total_bytes_; }

  // The first revision at which these keys are whole after a sweep up to `target`, or 0.
  Revision begins(const KeyBounds& keys, Revision target) const;

 private:
  struct Range {
    std::string last;  // inclusive
    Revision revision;
  };

  void merge_ranges();

  std::map<std::string, Range, std::less<>> ranges_;  // by their first key; they do not overlap
  Revision released_;
  std::uint64_t total_bytes_ = 0, released_bytes_ = 0;
  bool is_changed_ = false;
  std::string pending_keys_;
  std::uint64_t pending_bytes_ = 0;
};

}  // namespace capstan::cp
