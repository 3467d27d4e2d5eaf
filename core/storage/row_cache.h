// A cache of small rows. A key maps to one bucket of two cache lines, which holds the rows that
// were stored last. The cache starts small, and grows while it keeps receiving new keys.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <optional>

#include "core/storage/hashed_key.h"
#include "core/util/huge_pages.h"
#include "core/util/types.h"

namespace capstan {

class RowCache {
 public:
  // With a limit below one bucket, the cache holds nothing.
  explicit RowCache(std::size_t bytes_max = 0) : buckets_max_(bytes_max / sizeof(Bucket)) {}

  // The view is valid until the next change.
  std::optional<ByteView> find(const HashedKey& key) const;
  // A row that does not fit a bucket is erased instead.
  void store(const HashedKey& key, ByteView value);
  void erase(const HashedKey& key);
  void prefetch(const HashedKey& key) const;
  // Also frees the memory.
  void clear() { *this = RowCache(buckets_max_ * sizeof(Bucket)); }

 private:
  // Rows of u8 key size, u8 value size, key and value, newest first.
  struct Bucket {
    std::uint8_t used = 0;
    std::array<char, 127> rows{};
  };
  struct Found {
    std::size_t at = 0, size = 0;  // the size is 0 if the key is absent
  };

  void grow_step();
  std::size_t index_of(const HashedKey& key) const;
  static Found search(const Bucket& bucket, ByteView key);
  static void remove(Bucket& bucket, Found row);

  std::size_t buckets_max_;
  HugeVector<Bucket> buckets_;
  HugeVector<Bucket> successor_;  // replaces buckets_ when it is complete
  std::size_t new_keys_ = 0;      // since the cache last grew
};

}  // namespace capstan
