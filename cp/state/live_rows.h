// Reads the current values of keys and elements, and writes elements (cp/state/now_row.h).
//
// Invariant: a row in Space::kOrder holds a value exactly while its element has a large one.
#pragma once

#include <optional>
#include <string>

#include "core/storage/table.h"
#include "cp/state/now_row.h"

namespace capstan::cp {

class LiveRows {
 public:
  explicit LiveRows(Table& table) : table_(table) {}

  // The encoded row.
  std::optional<std::string> find(ByteView name) const { return table_.get(Space::kNow, name); }
  std::optional<std::string> value(ByteView name) const;
  std::string value_of(ByteView name, const NowRow& row) const;
  // Visits the names and values in [from, to).
  void scan(ByteView from, ByteView to, const Visitor& visit) const;

  // `was` is the element's current row, or null.
  void put_element(ByteView name, const NowRow* was, Revision modified, ByteView value);
  void erase_element(ByteView name, const NowRow& was);

 private:
  Table& table_;
  std::string encoded_;  // reused by put_element()
};

}  // namespace capstan::cp
