// Reads the current values of keys and elements, and writes elements. An element is in the pages of
// its key (cp/state/pages/paged_keys.h), or else a row (cp/state/now_row.h).
//
// Invariant: a row in Space::kOrder holds a value exactly while its element has a large one.
#pragma once

#include <functional>
#include <optional>
#include <string>

#include "core/storage/table.h"
#include "cp/state/now_row.h"
#include "cp/state/pages/paged_keys.h"

namespace capstan::cp {

class LiveRows {
 public:
  using NameVisitor = std::function<bool(ByteView name)>;

  explicit LiveRows(Table& table) : table_(table), pages_(table) {}

  PagedKeys& pages() { return pages_; }
  const PagedKeys& pages() const { return pages_; }

  // The encoded row.
  std::optional<std::string> find(ByteView name) const;
  bool has(ByteView name) const;
  std::optional<std::string> value(ByteView name) const;
  std::string value_of(ByteView name, const NowRow& row) const;
  // These visit [from, to). An empty `to` is no bound.
  void each(ByteView from, ByteView to, const PagedKey::ElementVisitor& visit) const;
  void scan(ByteView from, ByteView to, const Visitor& visit) const;
  // The values do not count against the read limit. A backward scan must stay within one key.
  void names(ByteView from, ByteView to, bool backwards, const NameVisitor& visit) const;

  // For an element that is a row. `was` is its current row, or null.
  void put_element(ByteView name, const NowRow* was, Revision modified, ByteView value);
  void erase_element(ByteView name, const NowRow& was);
  // As PagedKey::set(). The caller must keep its job from being suspended.
  PagedKey::Replaced set_paged(ByteView name, std::optional<ByteView> value, Revision modified,
                               Revision revision);

 private:
  std::optional<NowRow> find_paged(ByteView name) const;
  // Each visitor must return false only to stop the whole scan.
  void scan_layouts(ByteView from, ByteView to, bool backwards, const Visitor& visit_row,
                    const PagedKey::ElementVisitor& visit_paged) const;

  Table& table_;
  PagedKeys pages_;
  std::string encoded_;  // reused by put_element()
};

}  // namespace capstan::cp
