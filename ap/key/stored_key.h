// One AP key in a table: a head row, and further pages (ap/key/key_pages.h) if the key is large.
// A string with its TTL, or a small collection, is a single row.
//
//     StoredKey key(table, space, "session");
//     key.rules().settle(first_dot, clock);
//     KeyCommand(key.rules(), tag).put("user", "ann");
//     key.save();
//
// Invariants: the table changes only in save(), so a caller undoes a command by not saving it. A
// key without a write has no row. At most one object for a key may exist at a time.
#pragma once

#include <cstddef>
#include <string>

#include "ap/key/key_pages.h"
#include "core/util/hash.h"

namespace capstan::ap {

class StoredKey {
 public:
  static constexpr std::size_t kPageBytes = 1400;  // with its name, a page fits in a sorted run

  StoredKey(Table& table, Space space, ByteView key, std::size_t page_bytes = kPageBytes);

  const KeyHead& head() const { return head_; }
  const KeyPages& cells() const { return cells_; }
  const KeyUpkeep& upkeep() const { return upkeep_; }
  KeyView view(KeyClock clock) const { return {head_, cells_, clock}; }
  ReplicatedKey rules() { return {head_, cells_, upkeep_}; }
  // Covers the name, the contents and the TTL, and is zero for an absent key. It ignores the clock,
  // so replicas with equal version vectors have equal digests.
  Hash128 digest() const;

  // The object may not be used afterwards.
  void save();

 private:
  Table& table_;
  Space space_;
  std::string row_;
  KeyHead head_;
  KeyUpkeep upkeep_;
  KeyPages cells_;
};

}  // namespace capstan::ap
