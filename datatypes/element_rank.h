// Finds the elements of a collection by position.
//
// A query takes logarithmic time in pages (datatypes/collection_index.h). Before cluster version 5,
// it uses an index (datatypes/legacy/rank_index.h), or scans the elements without one. Its result
// and its charges do not depend on that index, which each member builds in its own time.
#pragma once

#include <cstddef>
#include <optional>
#include <span>
#include <string>
#include <variant>
#include <vector>

#include "datatypes/counted_tree.h"
#include "datatypes/data_elements.h"
#include "datatypes/legacy/list_index.h"

namespace capstan::data {

// Sort keys in [from, to).
struct SortKeyRange {
  std::string from;
  std::optional<std::string> to;  // nullopt: no upper bound
};

// The sort key of a sorted set's element is order_name({}, score, element).
inline constexpr std::size_t kScoreBytes = 8;
// The least sort key that is greater than all those with this score.
std::string end_of_score(double score);

// The sort keys of one collection. The object is valid until the collection changes, and must not
// outlive `elements`.
class ElementOrder {
 public:
  ElementOrder(const DataStore& store, const Elements& elements);

  std::size_t count(const SortKeyRange& range) const;
  // Returns at most `limit` keys of the range, after the first `skip` in the given direction. Only
  // a sorted set or a list can be read backwards.
  std::vector<std::string> select(const SortKeyRange& range, bool backwards, std::size_t skip,
                                  std::size_t limit) const;
  // Visits every key, and charges no memory. The visitor must not use the store.
  void each(const CountedTree::KeyVisitor& visit) const;
  // Charges as each() does, for a caller that has kept its result.
  void charge_each() const;
  // Returns the key at each rank. The ranks may repeat, and must be less than the size.
  std::vector<std::string> at(std::span<const std::size_t> ranks) const;

 private:
  struct StoredOrder {
    const CollectionIndex* index;
    ByteView collection;

    std::size_t rank(const Table& /*table*/, ByteView key) const {
      return index->rank(collection, key);
    }
    void walk(const Table& /*table*/, std::size_t skip, bool backwards,
              const CountedTree::KeyVisitor& visit) const;
  };
  using Index = std::variant<CountedTree, ListIndex, StoredOrder>;
  struct Ranks {
    std::size_t begin, end;
  };

  Ranks ranks_of(const Index& index, const SortKeyRange& range) const;
  void scan(const SortKeyRange& range, bool backwards, std::size_t skip,
            const CountedTree::KeyVisitor& visit) const;
  void charge_seek() const;
  void charge_key(ByteView key) const;

  const DataStore& store_;
  const Table& table_;
  const std::string& collection_;
  std::size_t size_;
  std::optional<Index> index_;
};

// The element at `index` in the order of names. Requires index < elements.size(), and a collection
// that is not a sorted set.
std::string element_at(const DataStore& store, const Elements& elements, std::size_t index);

}  // namespace capstan::data
