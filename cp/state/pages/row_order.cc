#include "cp/state/pages/row_order.h"

#include <string>

#include "datatypes/element.h"
#include "datatypes/legacy/rank_index.h"

namespace capstan::cp {

RowOrder::RowOrder(const Table& table, ByteView collection)
    : table_(table), collection_(collection) {
  if (collection.back() == static_cast<char>(DataType::kList)) {
    list_.emplace(table, collection);
  } else {
    tree_ = rank_index_of(table, collection);
  }
}

std::size_t RowOrder::rank(ByteView sort_key) const {
  if (list_) return list_->rank(table_, sort_key);
  if (tree_) return tree_->rank(table_, sort_key);
  std::size_t less = 0;
  walk(0, false, [&](ByteView key) {
    less += key < sort_key ? 1 : 0;
    return key < sort_key;
  });
  return less;
}

void RowOrder::walk(std::size_t skip, bool backwards, const CountedTree::KeyVisitor& visit) const {
  if (list_) return list_->walk(table_, skip, backwards, visit);
  if (tree_) return tree_->walk(table_, skip, backwards, visit);
  const Space space = has_order(collection_) ? Space::kOrder : Space::kNow;
  const std::string end = end_of_collection(collection_);
  std::size_t seen = 0;
  const Visitor visit_row = [&](ByteView name, ByteView /*row*/) {
    return seen++ < skip || visit(name.substr(collection_.size()));
  };
  backwards ? table_.scan_back(space, collection_, end, visit_row)
            : table_.scan(space, collection_, end, visit_row);
}

}  // namespace capstan::cp
