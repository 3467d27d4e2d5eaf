// The rank index of a collection: a counted tree of its sort keys (datatypes/counted_tree.h).
//
// The sort key of an element is its name. In a sorted set it is the score in 8 bytes and the name.
// The index is derived data in Space::kTally, which each member builds in its own time:
//
//   't', collection   the prefix of the tree's rows
//   'b', collection   a build is pending; the tree has the sort keys that are less than the value
//   'b'               some build may be pending
//
// A command on a collection without an index only schedules a build. RankIndexBuilder does the
// work in bounded steps, and only at cluster version 2, because release 0.1.0 would change the
// elements without the tree. A list has an index from its first element, so that its ends are found
// without a scan over AP tombstones. Lists exist only at version 2.
#pragma once

#include <cstddef>
#include <optional>
#include <span>
#include <string>

#include "core/api/key_range.h"
#include "core/storage/table.h"
#include "core/util/cluster_version.h"
#include "datatypes/counted_tree.h"

namespace capstan {

// An index more than doubles the cost of a write. A collection therefore gets one from the build
// size only if a command asks for ranks. From the eager size it always gets one, which limits the
// scan of the first such command. It loses the index below the keep size.
inline constexpr std::size_t kRankIndexEagerSize = 16'384;
inline constexpr std::size_t kRankIndexBuildSize = 128;
inline constexpr std::size_t kRankIndexKeepSize = 64;

CountedTree rank_tree(ByteView collection);
// nullopt: the collection has no complete index. For a list, use datatypes/legacy/list_index.h.
std::optional<CountedTree> rank_index_of(const Table& table, ByteView collection);

// The sort keys of a collection have changed. The edits must strictly ascend, and the collection's
// tally must include them already.
void update_rank_index(Table& table, ByteView collection, std::span<const CountedTree::Edit> edits);

// Erases the last rows of the builder below, after the last collection has left the rows.
void erase_index_progress(Table& table);

class RankIndexBuilder {
 public:
  using IsTombstone = bool (*)(ByteView value);

  // `element_space` holds the element rows. `is_tombstone` is null if all of them are live.
  RankIndexBuilder(Table& table, Space element_space, IsTombstone is_tombstone = nullptr)
      : table_(table), element_space_(element_space), is_tombstone_(is_tombstone) {}

  // Does a few milliseconds of work. Returns false if there was none. Requires cluster version 2.
  // From version 4, it also builds datatypes/legacy/type_index.h.
  bool step(ClusterVersion version = ClusterVersion::k2);

 private:
  Space space_of(ByteView collection) const;
  void schedule_requested();
  void schedule_stored_collections();
  void build_pending();
  void extend(const std::string& collection, const std::string& from, std::size_t& allowance);

  Table& table_;
  Space element_space_;
  IsTombstone is_tombstone_;
  // The builder looks once at every stored collection. This is the next one; empty at the end.
  std::string next_collection_{kElementArea};
};

}  // namespace capstan
