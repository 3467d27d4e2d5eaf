// The string or counter of one AP key. It is stored in the head row and not in the tree of the
// elements (ap/key/key_pages.h), so a key without elements has no tree.
//
// A value that exceeds a page is in page 0 instead, so that a new head does not rewrite it.
//
// Invariant: the head row has the tally of the cell under the stored head. A digest therefore reads
// no other row, and hashes no unchanged value.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>

#include "ap/key/cell_tally.h"
#include "ap/key/key_rows.h"
#include "ap/wire/key_codec.h"

namespace capstan::ap {

class OwnCell {
 public:
  // `saved_visible` has the visible writes of the stored head. Both must outlive the object.
  OwnCell(const KeyPlace& place, const DotSpans& saved_visible)
      : place_(place), saved_visible_(saved_visible) {}

  void load(KeyReader& header);
  static bool is_in_page(KeyReader& header);
  // `shown` is the tally under the new head. The object may not be used afterwards.
  void save(KeyWriter header, const CellTally& shown);

  const KeyCell& get() const { return is_loaded_ ? cell_ : load_page(); }
  // Moves the previous cell to `old`.
  void replace(KeyCell&& cell, KeyCell& old);
  bool exists(const DotSpans& visible) const {
    return is_stored_under(visible) ? tally_.has_value() : get().exists(visible);
  }
  CellTally tally(const DotSpans& visible) const;

  // As stored.
  bool has_page() const { return has_page_; }
  // An estimate of what save() writes to the head row.
  std::size_t head_bytes() const { return is_large() ? 0 : value_bytes(); }

 private:
  bool is_stored_under(const DotSpans& visible) const {
    return !is_loaded_ && visible == saved_visible_;
  }
  std::size_t value_bytes() const { return cell_.reg.value ? cell_.reg.value->size() : 0; }
  bool is_large() const { return is_changed_ ? value_bytes() > place_.page_bytes : has_page_; }
  const KeyCell& load_page() const;

  const KeyPlace& place_;
  const DotSpans& saved_visible_;
  mutable KeyCell cell_;
  // Of the cell under the stored head. A cell without slots has it wherever it is visible.
  mutable std::optional<CellTally> tally_;
  mutable bool is_loaded_ = true;
  bool has_page_ = false, is_changed_ = false;
};

}  // namespace capstan::ap
