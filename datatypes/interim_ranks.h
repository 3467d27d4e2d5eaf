// Rank indexes in memory, for collections whose stored index (datatypes/rank_index.h) is not ready.
//
// The stored index is built between requests, so it cannot help the request that first needs it.
// A collection gets a tree here once queries have stepped over twice its size. A single query thus
// never pays for a build, and repeated queries cost a few scans in total.
//
// Invariants:
// - A complete tree has exactly the sort keys of its collection.
// - The object takes about kBytesMax at most. It is a cache, so no result or charge depends on it.
#pragma once

#include <cstddef>
#include <functional>
#include <map>
#include <memory>
#include <span>
#include <string>
#include <vector>

#include "core/storage/memory_base.h"
#include "datatypes/counted_tree.h"

namespace capstan {

class InterimRanks {
 public:
  static constexpr std::size_t kBytesMax = std::size_t{32} << 20;
  // Visits the sort keys in ascending order.
  using Scan = std::function<void(const CountedTree::KeyVisitor&)>;

  // A query without an index has stepped over this many keys.
  static void note_scan(const Table& table, const std::string& collection, std::size_t keys);
  // Returns a table with rank_tree(collection), which it builds if that is due. Otherwise null.
  static std::shared_ptr<const Table> find(const Table& table, const std::string& collection,
                                           std::size_t size, const Scan& scan);
  // As update_rank_index().
  static void update(const Table& table, ByteView collection,
                     std::span<const CountedTree::Edit> edits);
  // As the table's functions, but the trees roll back too instead of being discarded.
  static void set_savepoint(Table& table);
  static void roll_back(Table& table);

 private:
  struct Use {
    std::size_t scanned = 0;
    bool complete = false;
  };

  bool is_full() const { return name_bytes_ + trees_.bytes() > kBytesMax; }
  bool build(ByteView collection, std::size_t size, const Scan& scan);

  MemoryBase no_rows_;
  Table trees_{no_rows_};
  std::map<std::string, Use, std::less<>> uses_;
  std::size_t name_bytes_ = 0;
  bool has_savepoint_ = false;
  std::vector<std::string> built_since_savepoint_;
};

}  // namespace capstan
