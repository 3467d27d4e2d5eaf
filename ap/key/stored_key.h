// One AP key in a table: a head row, and further pages (ap/key/key_pages.h) if the key is large.
// A string with its TTL, or a small collection, is a single row.
//
//     StoredKey key(table, space, "session");
//     key.rules().settle(first_dot, clock);
//     KeyCommand(key.rules(), tag).put("user", "ann");
//     key.save();
//
// Invariants: the table changes only in save(), so a caller undoes a command by not saving it. A
// key without a write has no row. An object is valid until another one saves the same key.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <string>

#include "ap/key/key_pages.h"
#include "core/util/hash.h"

namespace capstan::ap {

// What one replica notes about a key for itself.
struct KeyNotes {
  Revision changed;      // of the last replicated change
  Revision create, mod;  // of the string, for the etcd API
  std::uint64_t version = 0;
  // Of the key's deadline row (ap/replica/key_schedule.h).
  std::int64_t scheduled = KeyTtl::kNoDeadline;
  bool has_score_tree = false;  // ap/key/score_order.h
  // ap/replica/key_schedule.h has a visit of each kind for the key.
  bool awaits_time = false, awaits_write = false, awaits_sync = false;
  bool has_hidden_values = false;
  bool awaits_first_member = false;  // to make a stable expiry a delete
  bool has_old_rows = false;         // ap/legacy/legacy.h has yet to move some cells
  // Of a restored slot (ap/replica/rebuild.h). A full sync must send the key until it arrives.
  bool awaits_original = false;

  bool has_garbage() const { return awaits_time || awaits_write || awaits_sync || awaits_original; }
};

// The digest of a key, or zero for any other row of kKeySpace.
Hash128 digest_of_row(ByteView name, ByteView row);

// has_dropped_parts() of a key, without opening it.
bool row_has_dropped_parts(ByteView head_row);

class StoredKey {
 public:
  static constexpr std::size_t kPageBytes = 1400;  // with its name, a page fits in a sorted run

  StoredKey(Table& table, Space space, ByteView key, std::size_t page_bytes = kPageBytes)
      : StoredKey(KeyRows(table, space), key, page_bytes) {}
  StoredKey(KeyRows rows, ByteView key, std::size_t page_bytes = kPageBytes);
  // For a caller that has read the head row.
  StoredKey(KeyRows rows, ByteView key, ByteView head_row);
  StoredKey(const StoredKey&) = delete;
  StoredKey& operator=(const StoredKey&) = delete;

  ByteView name() const { return ByteView(row_).substr(kHeadPrefix.size()); }
  std::uint64_t name_hash() const {
    return name_hash_ ? *name_hash_ : *(name_hash_ = xxh3(name()));
  }
  bool is_empty() const { return head_.writers().empty(); }
  const KeyHead& head() const { return head_; }
  const KeyPages& cells() const { return cells_; }
  const KeyUpkeep& upkeep() const { return upkeep_; }
  const KeyNotes& notes() const { return notes_; }
  KeyView view(KeyClock clock) const { return {head_, cells_, clock}; }
  bool accepts(const ReplicatedKey::Arrival& arrival, KeyClock clock) const {
    return accepts_state(head_, upkeep_, arrival, clock);
  }

  ReplicatedKey rules() { return {head_, cells_, upkeep_}; }
  KeyNotes& notes() { return notes_; }
  KeyRows& rows() { return rows_; }
  std::span<KeyPages::Replaced> replaced() { return cells_.replaced(); }
  void forget_replaced() { cells_.forget_replaced(); }

  // Covers the name, the visible writes and the TTLs, and is zero for an absent key. It ignores the
  // clock, so replicas with equal version vectors have equal digests. It reads only the head row of
  // an unchanged key.
  Hash128 digest() const { return digest(cells_.tally(head_.visible())); }
  Hash128 digest(const CellTally& visible) const;

  // The object may not be used afterwards.
  void save();

 private:
  void load(ByteView head_row);

  KeyRows rows_;
  std::string row_;
  mutable std::optional<std::uint64_t> name_hash_;
  KeyHead head_;
  KeyUpkeep upkeep_;
  KeyNotes notes_;
  KeyPages cells_;
};

}  // namespace capstan::ap
