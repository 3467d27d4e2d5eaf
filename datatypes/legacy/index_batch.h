// Pending changes to the order rows and the rank index of one collection (datatypes/element.h).
//
// A batch is written in key order. It rewrites each tree node once, and fetches its rows from
// memory together. A key that is inserted and erased within one batch is never written.
//
// The owner must call flush() before anything reads those rows, and before a savepoint begins or
// ends, a snapshot or a checkpoint.
#pragma once

#include <cstddef>
#include <optional>
#include <string>
#include <vector>

#include "core/storage/table.h"
#include "core/util/types.h"
#include "datatypes/counted_tree.h"

namespace capstan {

class IndexBatch {
 public:
  // An element's value has changed. nullopt: the element is absent. The collection's tally must
  // include the change already. A full batch, or one of another collection, is flushed.
  void add(Table& table, ByteView collection, ByteView element,
           const std::optional<std::string>& was, const std::optional<std::string>& is);
  void flush(Table& table);
  // Has the effect of add() and flush() on an empty batch.
  static void write_one(Table& table, ByteView collection, ByteView element,
                        const std::optional<std::string>& was,
                        const std::optional<std::string>& is);

 private:
  // One name in names_: the collection, then a sort key.
  struct Entry {
    std::size_t offset, size;
    bool inserts;
  };

  void net_edits();
  void write_order_rows(Table& table) const;

  std::string collection_;
  std::string names_;
  std::vector<Entry> entries_;
  std::vector<CountedTree::Edit> edits_;  // during flush(); the keys are views into names_
};

// Like the function in datatypes/element.h, but only the tallies are written at once.
void element_changed(Table& table, IndexBatch& batch, ByteView element,
                     const std::optional<std::string>& was, const std::optional<std::string>& is,
                     Revision revision = {});

}  // namespace capstan
