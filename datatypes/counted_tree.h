// An ordered set of keys that finds the rank of a key, and the key at a rank, in logarithmic time.
//
// The set is a B+ tree whose inner entries count the keys below them. Each node is one row of
// Space::kTally, so the tree follows the table through savepoints, checkpoints and snapshots.
//
//   prefix                  v last node number; absent until the first split
//   prefix, v node number   u8 0, then bytes(key) for each key                            a leaf
//                           u8 1, then bytes(lower bound), v node, v count for each child
//
// The root is node 0. An empty tree has no rows. The lower bound of a first child is ignored.
// Nodes are removed when they are empty and are never merged.
//
// Cost    A change rewrites one row of about 1 KiB per level. 1,000,000 short keys take 4 levels.
//         The changes of one apply() call share the rows that they have in common.
// Source  Sen and Tarjan, "Deletion Without Rebalancing in Multiway Search Trees", 2014.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "core/storage/table.h"
#include "core/util/types.h"

namespace capstan {

class CountedTree {
 public:
  // Returns false to stop. The view is valid during the call only.
  using KeyVisitor = std::function<bool(ByteView key)>;

  // An inserted key must be absent, and an erased key must be present.
  struct Edit {
    ByteView key;
    bool inserts = false;
  };

  // No other row may begin with `prefix`.
  explicit CountedTree(std::string prefix) : prefix_(std::move(prefix)) {}

  // The keys must strictly ascend.
  void apply(Table& table, std::span<const Edit> edits) const;
  // The key must be absent.
  void insert(Table& table, ByteView key) const;
  // The keys must ascend, and be greater than every key that the tree has held.
  void append(Table& table, std::span<const std::string> keys) const;
  // The key must be present.
  void erase(Table& table, ByteView key) const;
  void clear(Table& table) const;

  bool empty(const Table& table) const;
  // The number of keys that are less than `key`.
  std::size_t rank(const Table& table, ByteView key) const;
  // Visits the keys in order, or in reverse order, after the first `skip` of that order.
  void walk(const Table& table, std::size_t skip, bool backwards, const KeyVisitor& visit) const;

 private:
  // A new right sibling of a node.
  struct Split {
    std::string lower_bound;
    std::uint64_t node, count;
  };

  std::string row_of(std::uint64_t node) const;
  std::string load(const Table& table, std::uint64_t node) const;
  std::uint64_t create(Table& table, ByteView bytes) const;
  std::vector<Split> edit_subtree(Table& table, std::uint64_t node,
                                  std::span<const Edit> edits) const;
  std::string edit_children(Table& table, ByteView node, std::span<const Edit> edits) const;
  std::vector<Split> split_if_full(Table& table, std::string& bytes) const;
  void store_root(Table& table, std::string bytes, std::vector<Split> splits) const;
  void erase_subtree(Table& table, std::uint64_t node) const;
  bool walk_subtree(const Table& table, std::uint64_t node, std::size_t& skip, bool backwards,
                    const KeyVisitor& visit) const;

  std::string prefix_;
};

}  // namespace capstan
