// The latest results of point reads from the backend, including the rows that were absent.
//
// One command reads a key's value, deadline, generation, types and size several times, and most
// commands read the same few metadata rows. The cache holds all of these, so the backend is
// searched once for each. The owner must call clear() before a change of the backend becomes
// visible.
//
// Invariants: a row has at most one entry, in the set that its hash selects. A new entry replaces
// the least recently used one of its set.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>

#include "core/storage/base.h"
#include "core/storage/hashed_key.h"

namespace capstan {

class RecentReads {
 public:
  using Value = std::optional<std::string>;

  struct RowId {
    RowId(Space of_space, const HashedKey& name) : space(of_space), key(name), hash(name.hash()) {}
    Space space;
    ByteView key;
    std::uint64_t hash;
  };

  RecentReads();
  RecentReads(RecentReads&&) noexcept;
  ~RecentReads();

  // Returns false, and leaves `value` unchanged, if the row is unknown.
  bool find(const RowId& row, Value& value);
  // The row must be unknown. A large row is ignored.
  void add(const RowId& row, const Value& value);
  void clear();

 private:
  struct Set;

  std::unique_ptr<Set[]> sets_;
  std::uint64_t clock_ = 0;
};

}  // namespace capstan
