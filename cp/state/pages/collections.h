// The sizes, revisions and orders of the collections of a CP store, and the totals that count them.
//
// A collection has a part in pages and a part in rows (cp/state/pages/paged_keys.h). Only the one
// at the boundary has both.
//
// Invariants:
// - No result depends on the boundary, so each member converts its store in its own time.
// - The totals of datatypes/element.h count a collection once, also if it has both parts.
// - Both parts of a collection have its revision.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>

#include "cp/state/live_rows.h"
#include "datatypes/collection_index.h"
#include "datatypes/data_store.h"
#include "datatypes/legacy/index_batch.h"

namespace capstan::cp {

class Collections final : public CollectionIndex {
 public:
  Collections(Table& table, LiveRows& live) : table_(table), live_(live), pages_(live.pages()) {}

  bool has_collection(ByteView key) const override;
  std::size_t size_of(ByteView collection) const override;
  std::size_t rank(ByteView collection, ByteView sort_key) const override;
  void walk(ByteView collection, std::size_t skip, bool backwards,
            const CountedTree::KeyVisitor& visit) const override;
  std::uint64_t large_members(ByteView collection) const override;
  Revision revision_of(ByteView collection) const;
  // False only if no key has a generation (datatypes/key_removal.h).
  bool may_have_generations() const;
  // Visits the names in [from, to) of the collections that are not empty.
  void each(ByteView from, ByteView to, const DataStore::NameVisitor& visit) const;

  // Writes an element that the pages hold. `revision` is that of its collection.
  PagedKey::Replaced set_paged(ByteView name, std::optional<ByteView> value, Revision modified,
                               Revision revision);
  // The caller has written an element that is a row. `was` needs its value only if has_order().
  void row_changed(ByteView name, const std::optional<std::string>& was,
                   const std::optional<std::string>& is, Revision revision);
  // The collection must not be empty.
  void set_revision(ByteView collection, Revision revision);

  // One step of the conversion, between two commands. It follows ConversionPhase::kCopy.
  void move_rows_to_pages(std::size_t rows_max);

 private:
  const PagedKey::Collection* in_pages(ByteView collection) const {
    return pages_.holds(collection) ? pages_.open(collection).collection(collection) : nullptr;
  }
  std::size_t in_rows(ByteView collection) const;
  void walk_both_parts(ByteView collection, std::size_t skip, bool backwards,
                       const CountedTree::KeyVisitor& visit) const;

  Table& table_;
  LiveRows& live_;
  PagedKeys& pages_;
  IndexBatch batch_;  // empty between two writes; it keeps its buffers
};

}  // namespace capstan::cp
