// The keys of a CP store that are in pages (cp/state/pages/paged_key.h).
//
// One boundary divides the element names. Those before it are in pages, and the others are still
// rows (cp/state/now_row.h). The conversion moves the boundary from kFirstPagedName to the end. The
// deadlines of all keys precede kFirstPagedName, and remain rows (datatypes/expiry.h).
//
//   "meta": "cp/pages"   u8 1, rest the boundary, which is empty at the end
//
// The object keeps the last few keys open. Only one of them has unsaved changes.
//
// Invariants:
// - Space::kNow has only heads from kFirstPagedName up to the boundary, and none from there on.
// - Every read includes the unsaved changes. There are none between two commands.
#pragma once

#include <array>
#include <cstddef>
#include <functional>
#include <memory>
#include <optional>
#include <string>

#include "core/util/limits.h"
#include "cp/state/pages/paged_key.h"

namespace capstan::cp {

inline constexpr ByteView kFirstPagedName("\xff\xff\0\2", 4);

class PagedKeys {
 public:
  using KeyVisitor = std::function<bool(const PagedKey&)>;

  explicit PagedKeys(Table& table) : table_(table) {}

  // Any page size can read the pages of any other.
  void set_page_bytes(std::size_t bytes);
  // Reads the boundary from the table, and closes all keys without saving them.
  void load();
  // Stores the boundary. nullopt is the end. The caller moves the rows that it passes.
  void set_boundary(std::optional<ByteView> boundary);

  bool is_started() const { return is_started_; }
  bool is_complete() const { return is_started_ && boundary_.empty(); }
  // Empty at the end.
  ByteView boundary() const { return boundary_; }
  bool holds(ByteView name) const {
    return is_started_ && name >= kFirstPagedName && (boundary_.empty() || name < boundary_);
  }
  // Whether an element whose name begins with `prefix` would be a row.
  bool has_rows_under(ByteView prefix) const {
    return !holds(prefix) || boundary().starts_with(prefix);
  }
  bool may_have_generations() const;

  // `name` begins with the name of the head. The result is valid until the next call of a function
  // of this object, so a walk must use share().
  const PagedKey& open(ByteView name) const { return *slot_of(name); }
  std::shared_ptr<const PagedKey> share(ByteView name) const { return slot_of(name); }
  // Visits the keys that can have a name in [from, to). An empty `to` is no bound. Returns false if
  // it was stopped.
  bool each_key(ByteView from, ByteView to, const KeyVisitor& visit) const;

  // As in PagedKey.
  PagedKey::Replaced set(ByteView name, const NowRow* row, Revision revision);
  void set_revision(ByteView collection, Revision revision);
  void save() {
    if (edited_ && edited_->is_changed()) edited_->save();
  }
  // Follows Table::roll_back().
  void close_all();

 private:
  using Slot = std::shared_ptr<PagedKey>;

  Slot* find_open(ByteView name) const;
  Slot& slot_of(ByteView name) const;
  PagedKey& edit(ByteView name);

  Table& table_;
  std::size_t page_bytes_ = kCpPageBytes;
  bool is_started_ = false;
  std::string boundary_;
  mutable Slot edited_;               // a read never closes it
  mutable std::array<Slot, 4> read_;  // they have no changes
  mutable std::size_t next_read_ = 0;
};

}  // namespace capstan::cp
