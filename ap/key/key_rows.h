// The rows of one AP key in a table.
//
// A served sync reads each key as it was when the sync began (ap/replica/cell_snapshots.h). A
// writer therefore copies each row before its first change, and the reader prefers the copies. A
// write to a large key thus copies only the pages that it changes.
#pragma once

#include <cstdint>
#include <string>
#include <utility>
#include <vector>

#include "core/storage/table.h"
#include "core/util/coding.h"
#include "core/util/concat.h"

namespace capstan::ap {

// The first byte of a row's name tells what it holds:
//
//   'k', key                   the head row (ap/key/stored_key.cc)
//   'p', escaped key, page     any other page of the key
//   's'                        the totals of ap/replica/key_store.h
//   'c', 'o'                   see ap/legacy/row_conversion.cc
inline constexpr Space kKeySpace = Space::kNow;  // no other row of an AP store is in it
inline constexpr ByteView kHeadPrefix = "k", kHeadsEnd = "l", kPagePrefix = "p";

inline std::string page_name(ByteView key, std::uint64_t page) {
  std::string name(kPagePrefix);
  put_name(name, key);
  put_varint(name, page);
  return name;
}

class KeyRows {
 public:
  KeyRows(Table& table, Space space) : table_(table), writable_(&table), space_(space) {}
  // For reading only.
  explicit KeyRows(const Table& table) : table_(table), space_(kKeySpace) {}

  // The copies are the rows of Space::kMeta that have this prefix before their names.
  void read_copies(std::string prefix) { read_prefix_ = std::move(prefix); }
  void write_copies(std::string prefix) { write_prefixes_.push_back(std::move(prefix)); }

  const Table& table() const { return table_; }
  void show(ByteView name, const auto& visit) const {
    bool is_copied = false;
    if (!read_prefix_.empty()) {
      table_.show(Space::kMeta, concat(read_prefix_, name), [&](ByteView row) {
        is_copied = true;
        visit(row);
      });
    }
    if (!is_copied) table_.show(space_, name, visit);
  }
  void put(ByteView name, ByteView row) {
    copy(name);
    writable_->put(space_, name, row);
  }
  void erase(ByteView name) {
    copy(name);
    writable_->erase(space_, name);
  }

 private:
  void copy(ByteView name) {
    for (const std::string& prefix : write_prefixes_) {
      const std::string copied = concat(prefix, name);
      if (table_.get(Space::kMeta, copied)) continue;
      if (const auto row = table_.get(space_, name)) writable_->put(Space::kMeta, copied, *row);
    }
  }

  const Table& table_;
  Table* writable_ = nullptr;
  Space space_;
  std::string read_prefix_;
  std::vector<std::string> write_prefixes_;
};

// Where the cells of one key are stored. The rows and the name must outlive the place.
struct KeyPlace {
  KeyRows& rows;
  ByteView key;
  std::size_t page_bytes;
};

}  // namespace capstan::ap
