// The keys of a CP store that are in pages (cp/state/pages/paged_key.h).
//
// One boundary divides the element names. Those before it are in pages, and the others are still
// rows (cp/state/now_row.h). The conversion moves the boundary from kFirstPagedName to the end. The
// deadlines of all keys precede kFirstPagedName, and remain rows (datatypes/expiry.h).
//
//   "meta": "cp/pages"   u8 1, rest the boundary, which is empty at the end
//
// Recently used keys of several pages stay open, within a fixed amount of memory. A smaller key is
// as quick to read from its row. Only one key has unsaved changes.
//
// Invariants:
// - Space::kNow has only heads from kFirstPagedName up to the boundary, and none from there on.
// - Every read includes the unsaved changes. There are none between two commands.
#pragma once

#include <cstddef>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "core/util/limits.h"
#include "cp/state/pages/paged_key.h"

namespace capstan::cp {

inline constexpr ByteView kFirstPagedName("\xff\xff\0\2", 4);

// As name >= kFirstPagedName, without a call.
inline bool can_be_paged(ByteView name) {
  return name.size() > 2 && name[0] == '\xff' && name[1] == '\xff' &&
         (name[2] != 0 || (name.size() > 3 && static_cast<unsigned char>(name[3]) >= 2));
}

class PagedKeys {
 public:
  using KeyVisitor = std::function<bool(const PagedKey&)>;

  explicit PagedKeys(Table& table) : table_(table), store_{table, kCpPageBytes} {}
  PagedKeys(const PagedKeys&) = delete;
  PagedKeys& operator=(const PagedKeys&) = delete;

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
    return is_started_ && can_be_paged(name) && (boundary_.empty() || name < boundary_);
  }
  // Whether an element whose name begins with `prefix` would be a row.
  bool has_rows_under(ByteView prefix) const {
    return !holds(prefix) || (!boundary_.empty() && boundary_.starts_with(prefix));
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
  // Calls Table::roll_back(), which can suspend the job. Meanwhile a head and its pages can
  // disagree, so no key that the command has changed may be opened.
  void roll_back_table();
  bool is_rolling_back() const { return is_rolling_back_; }

 private:
  using Slot = std::shared_ptr<PagedKey>;

  static constexpr std::size_t kLoadedBytesMax = std::size_t{4} << 20, kLargeKeys = 1024;

  // No name of a head begins another.
  Slot& slot_of(ByteView name) const {
    if (store_.loaded_bytes > kLoadedBytesMax) release_memory();
    if (!*last_ || !name.starts_with((*last_)->name())) last_ = &find_or_load(name);
    return *last_;
  }
  Slot& find_or_load(ByteView name) const;
  void release_memory() const;
  void close_all();
  PagedKey& edit(ByteView name);

  Table& table_;
  mutable PageStore store_;
  bool is_started_ = false, is_rolling_back_ = false;
  std::string boundary_;
  // An open key can be in several slots, but no two objects in them are of one key.
  mutable Slot edited_;              // a read never closes it
  mutable Slot small_, spare_;       // the key that was loaded last, and an object for reuse
  mutable std::vector<Slot> large_;  // by hash; empty or kLargeKeys
  mutable Slot* last_ = &small_;
};

}  // namespace capstan::cp
