// Reads the current values of keys and elements, and writes elements (cp/state/now_row.h).
//
// Most commands look for a generation row or an expiry row that does not exist. Such names are
// remembered, so the lookup does not reach the backend each time.
//
// Invariants:
// - No remembered name has a row. Code that adds an element row itself must call forget().
// - A row in Space::kOrder holds a value exactly while its element has a large one.
#pragma once

#include <optional>
#include <string>

#include "core/storage/row_cache.h"
#include "core/storage/table.h"
#include "cp/state/now_row.h"

namespace capstan::cp {

class LiveRows {
 public:
  explicit LiveRows(Table& table) : table_(table) {}

  // The encoded row.
  std::optional<std::string> find(ByteView name) const;
  std::optional<std::string> value(ByteView name) const;
  std::string value_of(ByteView name, const NowRow& row) const;
  // Visits the names and values in [from, to).
  void scan(ByteView from, ByteView to, const Visitor& visit) const;

  // `was` is the element's current row, or null.
  void put_element(ByteView name, const NowRow* was, Revision modified, ByteView value);
  void erase_element(ByteView name, const NowRow& was);

  void forget(ByteView name) { absent_.erase(name); }
  // After a rollback or a snapshot.
  void forget_all() { absent_.clear(); }

 private:
  static constexpr std::size_t kAbsentBytes = 256 << 10;

  Table& table_;
  mutable RowCache absent_{kAbsentBytes};
  std::string encoded_;  // reused by put_element()
};

}  // namespace capstan::cp
