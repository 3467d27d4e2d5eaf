// The rows of one space of a memtable in key order, and a cursor over them.
//
// The index is a B+ tree of two levels that holds one pointer per row. A row enters it only when a
// scan covers the first byte of its key. Scans of collections therefore never sort the plain keys.
//
// Invariants: no leaf is empty. Each row of the space among the first `seen_` rows of the memtable
// is either in a leaf or deferred.
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <span>
#include <vector>

#include "core/storage/memtable.h"

namespace capstan {

struct SortItem {
  std::uint64_t head;  // scratch space
  const Memtable::Row* row;
};
// Sorts distinct keys that agree in their first `depth` bytes.
void sort_by_key(std::span<SortItem> items, std::size_t depth);

class MemtableIndex {
 public:
  using Row = Memtable::Row;

  explicit MemtableIndex(Space space) : space_(space) {}

  // Adds about `rows_max` of the rows that a scan of [from, to) needs, and returns whether none is
  // left. `rows` are those of the memtable, oldest first.
  bool update(std::span<Row* const> rows, ByteView from, ByteView to, std::size_t rows_max);
  // The memtable has removed its newest row, and has `rows_left` others.
  void remove_newest(const Row& row, std::size_t rows_left);

 private:
  friend class MemtableCursor;
  struct Leaf {
    ByteView last_key;
    std::vector<const Row*> rows;
  };
  struct Position {
    std::size_t leaf = 0, row = 0;
  };

  // Of the first key that is not smaller. If there is none, `leaf` is the number of leaves.
  Position lower_bound(ByteView key) const;
  // `previous` is the position of a smaller key, or of no row. The result is such a position for
  // the next larger key.
  Position insert(const Row& row, Position previous);

  const Space space_;
  std::size_t seen_ = 0;
  std::vector<Leaf> leaves_;
  std::map<std::uint8_t, std::vector<const Row*>> deferred_;  // by first byte, oldest first
  std::vector<SortItem> batch_;
  std::uint64_t insertions_ = 0;
};

// Visits the rows of [from, to), including the erased ones. An empty `to` is no limit. The memtable
// must not change meanwhile, but other cursors may be opened.
class MemtableCursor {
 public:
  // A null memtable has no rows.
  MemtableCursor(const Memtable* memtable, Space space, ByteView from, ByteView to, bool backwards);

  // Null at the end.
  const Memtable::Row* row() const { return row_; }
  void next();

 private:
  void step_back();
  void load();

  const Memtable::Run* run_ = nullptr;  // replaces the index for a space that comes in order
  const MemtableIndex* index_ = nullptr;
  std::uint64_t insertions_ = 0;  // of the index, when `at_` was found
  MemtableIndex::Position at_;
  const Memtable::Row* row_ = nullptr;
  ByteView end_;
  bool backwards_;
};

}  // namespace capstan
