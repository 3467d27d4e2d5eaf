// The sort keys of the elements of one collection that are still rows (datatypes/element_rank.h).
//
// A query uses the collection's stored index, and scans the rows if it has none. The object is
// valid until the collection changes.
#pragma once

#include <cstddef>
#include <optional>

#include "datatypes/counted_tree.h"
#include "datatypes/legacy/list_index.h"

namespace capstan::cp {

class RowOrder {
 public:
  // The name must outlive the object.
  RowOrder(const Table& table, ByteView collection);

  // As in CountedTree.
  std::size_t rank(ByteView sort_key) const;
  void walk(std::size_t skip, bool backwards, const CountedTree::KeyVisitor& visit) const;

 private:
  const Table& table_;
  ByteView collection_;
  std::optional<ListIndex> list_;
  std::optional<CountedTree> tree_;
};

}  // namespace capstan::cp
