// The sizes and orders of collections, for a store that keeps each key as a head and pages. Any
// other store keeps them as rows of its table (datatypes/element.h).
//
// A collection is named as in datatypes/element.h. Its sort keys are those of
// datatypes/element_rank.h. In AP mode, an expired key has no collections. No function charges a
// budget.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <string_view>

#include "datatypes/counted_tree.h"

namespace capstan {

class CollectionIndex {
 public:
  virtual ~CollectionIndex() = default;

  virtual bool has_collection(ByteView key) const = 0;
  virtual std::size_t size_of(ByteView collection) const = 0;
  // As in CountedTree.
  virtual std::size_t rank(ByteView collection, ByteView sort_key) const = 0;
  virtual void walk(ByteView collection, std::size_t skip, bool backwards,
                    const CountedTree::KeyVisitor& visit) const = 0;
  // See is_large_member() in datatypes/element.h. Only a store that retires collections counts
  // them.
  virtual std::uint64_t large_members(ByteView /*collection*/) const { return 0; }
};

// The keys of a store whose strings have heads too.
class KeyIndex {
 public:
  // `type` is empty for a key that does not exist. Returns false to stop.
  using KeyVisitor = std::function<bool(ByteView key, std::string_view type)>;

  virtual ~KeyIndex() = default;

  // Visits the stored keys of clients in [from, to), with their types as TYPE names them. An empty
  // `to` is no bound.
  virtual void each_key(ByteView from, ByteView to, const KeyVisitor& visit) const = 0;
};

}  // namespace capstan
