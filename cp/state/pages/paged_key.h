// The collections of one CP key, as a head row and pages. A small key is only its head.
//
// The head lists the collections with their sizes and revisions, and holds the root of one tree
// with all their elements. The tree also has the members of each sorted set in the order of their
// scores. Elements and collections have the names of datatypes/element.h.
//
// A value above kInlineValueBytesMax stays in a row of its own (cp/state/now_row.h), which the
// caller writes. A converted value can also stay in the history (cp/state/element_conversion.h).
//
// Invariants:
//   K1  A listed collection is not empty, and its size is exact.
//   K2  A sorted set has exactly one score entry for each member.
//   K3  After save(), a key without elements has no rows.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "cp/state/now_row.h"
#include "cp/state/pages/page_tree.h"
#include "datatypes/counted_tree.h"

namespace capstan::cp {

// A head is a row of Space::kNow. Its name begins the names of all elements of its key.
// The result is empty if `name` does not begin with such a name.
ByteView head_name_in(ByteView name);
inline bool is_head_name(ByteView name) {
  return !name.empty() && head_name_in(name).size() == name.size();
}

class PagedKey {
 public:
  struct Collection {
    std::string suffix;  // its name is that of the head and this
    std::uint64_t size = 0;
    Revision revision = {};           // as revision_of() in datatypes/element.h
    std::uint64_t large_members = 0;  // see is_large_member() there
  };
  struct Head {
    // `row` is empty if the key has none.
    void parse(ByteView row);

    std::uint64_t base_revision = 0;      // the revisions of the elements are relative to it
    std::uint64_t payload_bytes = 0;      // of all entries and large values
    std::vector<Collection> collections;  // in ascending order
    ByteView root;                        // a view into the row
  };
  // An element as it was before set(), and its collection afterwards.
  struct Replaced {
    bool existed = false, was_large = false;
    Revision created = {};
    std::uint64_t collection_size = 0;
    Place history_row = {};  // if that had its value
  };
  // The views are valid during the call. Returns false to stop.
  using ElementVisitor = std::function<bool(ByteView name, const NowRow& row)>;

  explicit PagedKey(PageStore& store) : table_(store.table), tree_(store) {}
  PagedKey(const PagedKey&) = delete;
  PagedKey& operator=(const PagedKey&) = delete;

  // Discards everything that the object held.
  void load(ByteView head_name, ByteView row);
  void save();
  bool is_changed() const { return is_changed_; }
  std::size_t unsaved_bytes() const { return tree_.unsaved_bytes(); }
  void release_pages() { tree_.release_pages(); }
  bool has_pages() const { return tree_.has_pages(); }

  ByteView name() const { return {page_prefix_.data() + 1, page_prefix_.size() - 1}; }
  std::span<const Collection> collections() const { return head_.collections; }
  // Null if the collection is empty.
  const Collection* collection(ByteView name) const;
  // The row is valid until the next call of any function.
  std::optional<NowRow> find(ByteView name) const;
  // Visits the elements in [from, to). An empty `to` is no bound. Returns false if it was stopped.
  bool scan(ByteView from, ByteView to, bool backwards, const ElementVisitor& visit) const;
  // As in datatypes/collection_index.h.
  std::size_t rank(ByteView collection, ByteView sort_key) const;
  void walk(ByteView collection, std::size_t skip, bool backwards,
            const CountedTree::KeyVisitor& visit) const;
  // These return true if the element, or both ends of the collection, can be read without the disk.
  bool prefetch(ByteView name, const PageTree::LoadRow& load) const;
  bool prefetch_ends(const Collection& collection, const PageTree::LoadRow& load) const;

  // Erases the element if `row` is null. An element that exists keeps its create revision. A change
  // gives `revision` to the collection.
  Replaced set(ByteView name, const NowRow* row, Revision revision);
  // The collection must not be empty.
  void set_revision(ByteView collection, Revision revision);

 private:
  // The entries that have the sort keys of a collection.
  struct Order {
    std::string prefix;
    std::size_t first = 0, size = 0;  // ranks in the tree
  };

  ByteView suffix_of(ByteView row) const { return row.substr(page_prefix_.size() - 1); }
  std::vector<Collection>::iterator position_of(ByteView suffix);
  Order order_of(ByteView collection) const;
  NowRow decode(ByteView entry) const;
  ByteView encode(const NowRow& row, Revision created);
  void set_score_entry(ByteView collection, double score, ByteView member, bool exists);

  Table& table_;
  std::string page_prefix_ = "P";  // and the name of the head
  Head head_;
  PageTree tree_;
  bool has_row_ = false, is_changed_ = false;
  std::string buffer_;
};

}  // namespace capstan::cp
