// Remembers the deletes whose tombstones were garbage-collected: the latest kCollectedDeletesMax of
// this replica, and as many that full syncs have reported. Of older ones it keeps one timestamp.
//
// Invariant: while a key has no register, until(key, false) is at least the timestamp of every
// collected delete of that key that the replica's version vector covers.
#pragma once

#include <cstddef>
#include <deque>
#include <functional>
#include <optional>
#include <string>
#include <unordered_map>
#include <utility>
#include <vector>

#include "ap/replica/cell.h"
#include "ap/wire/deleted_keys.h"
#include "core/storage/table.h"

namespace capstan::ap {

// Visits the rows of a running or a stopped store in order.
using RowScan = std::function<void(Space, ByteView from, const Visitor&)>;
inline RowScan scan_of(const Table& table) {
  return [&table](Space space, ByteView from, const Visitor& visit) {
    table.scan(space, from, {}, visit);
  };
}

class CollectedDeletes {
 public:
  // The timestamp of the entries of ap/replica/unstamped_deletes.h. Every write is later.
  static constexpr Stamp kUnstamped{1};

  explicit CollectedDeletes(Table& table) : table_(table) {}

  void load();
  // Call this before a checkpoint.
  void save();

  // Passes to `dropped` each delete that leaves the list: an earlier one of `key`, and the oldest.
  void add(const std::string& key, const LwwTag& tag,
           const std::function<void(const Dot&)>& dropped);
  // The key has a register again. Returns its delete, if this replica has collected one.
  std::optional<LwwTag> remove(const std::string& key);
  void merge(const DeletedKeys& reported);

  // See DeletedKeys::until().
  Stamp until(const std::string& key, bool listed_only) const;
  // The list for a peer.
  DeletedKeys list(std::size_t capacity) const;
  // Sorted by key. The views are valid until the next change.
  std::vector<std::pair<ByteView, LwwTag>> own() const;

  // The delete of `key` that this replica has collected, or a null dot.
  static Dot dot_of(const RowScan& scan, const std::string& key);
  // The list of a checkpoint, and the sorted rows that give a list to a new store.
  static Result<DeletedKeys> list_of(const BaseView& base);
  static std::vector<Change> rows_of(const DeletedKeys& list);

 private:
  Table& table_;
  std::unordered_map<std::string, LwwTag> own_;      // no result depends on its order
  std::deque<std::pair<Stamp, std::string>> order_;  // includes removed and replaced entries
  DeletedKeys reported_;
};

}  // namespace capstan::ap
