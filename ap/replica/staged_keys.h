// Tells which buckets of a staged sync (ap/replica/sync_stage.h) a request must wait for.
//
// An index has each staged key with its bucket, until that bucket is merged. When the index is
// full, a key that lies in the bucket of its own hash enters a Bloom filter of a quarter of
// that size instead. A request for one key then rarely waits in vain. A request for a range waits
// for every bucket that has a key in the filter.
//
// Invariant: buckets_of() names each unmerged bucket with a staged row of the bounds, up to its
// limit.
#pragma once

#include <absl/container/btree_set.h>

#include <bitset>
#include <cstddef>
#include <cstdint>
#include <map>
#include <string>
#include <utility>
#include <vector>

#include "ap/wire/message.h"
#include "core/api/key_range.h"
#include "core/util/limits.h"

namespace capstan::ap {

class StagedKeys {
 public:
  // The rows of users and roles, and those of leases, count as these keys.
  static constexpr ByteView kUsersKey{}, kLeasesKey{"\0", 1};

  explicit StagedKeys(std::size_t bytes_max) : bytes_max_(bytes_max) {}

  void add(const std::string& row, Bucket bucket);
  // The row still counts until finish() for its bucket.
  void merged(const std::string& row, Bucket bucket);
  void finish(Bucket bucket);
  void clear() { *this = StagedKeys(bytes_max_); }

  bool empty() const { return index_.empty() && filtered_.none(); }
  // It returns at most `limit` buckets, and can repeat one.
  std::vector<Bucket> buckets_of(const KeyBounds& bounds, std::size_t limit) const;
  // An estimate.
  std::size_t bytes() const { return index_bytes_ + filter_.size() * sizeof(std::uint64_t); }

 private:
  using Entry = std::pair<std::string, Bucket>;

  std::size_t word_of(std::uint64_t hash) const { return (hash >> 18) % filter_.size(); }

  std::size_t bytes_max_;
  absl::btree_set<Entry> index_;
  std::size_t index_bytes_ = 0;
  std::map<Bucket, std::vector<std::string>> merged_;  // the keys of index_ that finish() removes
  std::vector<std::uint64_t> filter_;                  // a key sets three bits of one word
  std::bitset<kBuckets> filtered_;                     // unmerged, and with a key in the filter
};

}  // namespace capstan::ap
