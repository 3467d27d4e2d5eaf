// The positions of a list in order: a few at each end, and a counted tree of those in between.
//
// A push or pop changes only the row of the ends. About every twentieth moves a batch of positions
// between an end and the tree. The row is in Space::kTally and needs cluster version 4:
//
//   'e', collection   v positions in the tree, then for the head and the tail:
//                     v count, b(b position, repeated; the outermost first)
//
// Without the row, the tree has all positions. An older list therefore needs no conversion.
//
// Invariants:
// - The head precedes the tree, and the tree precedes the tail.
// - An end is empty only if the tree is empty. An empty list has no rows.
#pragma once

#include <cstddef>
#include <span>
#include <string>

#include "datatypes/counted_tree.h"

namespace capstan {

// The object is valid until the list changes.
class ListIndex {
 public:
  ListIndex(const Table& table, ByteView collection);

  // As in CountedTree. The list's tally must include the edits already.
  void apply(Table& table, std::span<const CountedTree::Edit> edits) &&;
  std::size_t rank(const Table& table, ByteView key) const;
  void walk(const Table& table, std::size_t skip, bool backwards,
            const CountedTree::KeyVisitor& visit) const;

 private:
  struct End {
    bool is_tail;
    std::size_t count = 0;
    std::string keys = {};

    // Returns false if the key lies further inside than the first `depth` keys.
    bool apply(const CountedTree::Edit& edit, std::size_t depth);
  };

  ByteView collection() const { return ByteView(row_).substr(1); }
  void apply_one(Table& table, const CountedTree::Edit& edit);
  void edit_tree(Table& table, std::span<const CountedTree::Edit> edits);
  void spill(Table& table, End& end, std::size_t kept);
  void refill(Table& table, End& end);
  void save(Table& table) const;

  std::string row_;
  bool stored_ = false;
  std::size_t in_tree_ = 0;
  End head_{false}, tail_{true};
};

}  // namespace capstan
