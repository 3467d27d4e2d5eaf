// The keys whose tombstones a replica has garbage-collected. A full sync carries this list, so that
// its receiver can tell whether a late write would undo a delete (ap/replica/stale_writes.h).
//
// The list holds key hashes. A collision can only make a key look deleted.
//
// Invariants: the hashes ascend strictly. until(key, false) never falls, and is at least the
// timestamp of every delete of `key` that was added.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <vector>

#include "core/util/coding.h"
#include "core/util/hlc.h"

namespace capstan::ap {

class DeletedKeys {
 public:
  struct Entry {
    std::uint64_t hash = 0;  // XXH3-64 of the key
    Stamp stamp;
    friend bool operator==(const Entry&, const Entry&) = default;
  };

  DeletedKeys() = default;
  explicit DeletedKeys(Stamp unlisted) : unlisted_(unlisted) {}

  // Keeps the latest `capacity` keys. The others raise unlisted().
  void add(const std::vector<Entry>& entries, std::size_t capacity);
  void raise_unlisted(Stamp stamp);

  // The latest time at which `key` may have been deleted, or zero. With `listed_only`, a delete
  // whose key is unknown does not count.
  Stamp until(ByteView key, bool listed_only) const;
  // The latest delete whose key is unknown.
  Stamp unlisted() const { return unlisted_; }
  const std::vector<Entry>& entries() const { return entries_; }

  void put(std::string& out) const;
  // Rejects `in` if the list is malformed.
  static DeletedKeys read(Reader& in);

  friend bool operator==(const DeletedKeys&, const DeletedKeys&) = default;

 private:
  std::vector<Entry> entries_;
  Stamp unlisted_;
};

}  // namespace capstan::ap
