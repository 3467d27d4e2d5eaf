#include "datatypes/legacy/rank_index.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "core/util/concat.h"
#include "datatypes/element.h"
#include "datatypes/legacy/list_index.h"
#include "datatypes/legacy/type_index.h"

namespace capstan {
namespace {

constexpr ByteView kRankTreePrefix = "t";
constexpr ByteView kRankBuildPrefix = "b";

// One step reads this many rows. A row counts once more for each kRankStepRowBytes of its name.
constexpr std::size_t kRankStepRows = 4096;
constexpr std::size_t kRankStepRowBytes = 128;
// The cost of visiting one collection, in rows.
constexpr std::size_t kRankStepCollectionRows = 16;

bool spend_rows(std::size_t& allowance, std::size_t rows, std::size_t name_bytes) {
  allowance -= std::min(allowance, rows + name_bytes / kRankStepRowBytes);
  return allowance > 0;
}

DataType type_of_collection(ByteView collection) {
  return static_cast<DataType>(collection.back());
}

bool gets_index_when_large(ByteView collection) {
  const DataType type = type_of_collection(collection);
  return type == DataType::kHash || type == DataType::kSet || type == DataType::kSortedSet ||
         type == DataType::kSketch;
}

std::string rank_build_row(ByteView collection) { return concat(kRankBuildPrefix, collection); }

void schedule_rank_build(Table& table, ByteView collection) {
  table.put(Space::kTally, rank_build_row(collection), {});
  table.put(Space::kTally, kRankBuildPrefix, {});
}

}  // namespace

CountedTree rank_tree(ByteView collection) {
  return CountedTree(concat(kRankTreePrefix, collection));
}

std::optional<CountedTree> rank_index_of(const Table& table, ByteView collection) {
  CountedTree tree = rank_tree(collection);
  if (tree.empty(table) || table.get(Space::kTally, rank_build_row(collection))) {
    return std::nullopt;
  }
  return tree;
}

void update_rank_index(Table& table, ByteView collection,
                       std::span<const CountedTree::Edit> edits) {
  if (type_of_collection(collection) == DataType::kList) {
    return ListIndex(table, collection).apply(table, edits);
  }
  table.summaries().erase(collection);
  if (!gets_index_when_large(collection)) return;
  const std::size_t size = tally_of(table, collection);
  if (size + edits.size() < kRankIndexKeepSize) return;  // it was too small before the edits too

  const CountedTree tree = rank_tree(collection);
  const std::optional<std::string> built_to = table.get(Space::kTally, rank_build_row(collection));
  if (size < kRankIndexKeepSize) {
    tree.clear(table);
    if (built_to) table.erase(Space::kTally, rank_build_row(collection));
  } else if (built_to) {
    const auto end =
        std::ranges::lower_bound(edits, ByteView(*built_to), {}, &CountedTree::Edit::key);
    tree.apply(table, {edits.begin(), end});
  } else if (!tree.empty(table)) {
    tree.apply(table, edits);
  } else if (size >= kRankIndexEagerSize) {
    schedule_rank_build(table, collection);
  }
}

void erase_index_progress(Table& table) {
  erase_type_index(table);
  if (table.get(Space::kTally, kRankBuildPrefix)) table.erase(Space::kTally, kRankBuildPrefix);
}

void RankIndexBuilder::schedule_requested() {
  for (const std::string& collection : table_.take_index_requests()) {
    if (gets_index_when_large(collection) && tally_of(table_, collection) >= kRankIndexBuildSize &&
        rank_tree(collection).empty(table_) &&
        !table_.get(Space::kTally, rank_build_row(collection))) {
      schedule_rank_build(table_, collection);
    }
  }
}

bool RankIndexBuilder::step(ClusterVersion version) {
  const bool indexed_types = version >= ClusterVersion::k4 && build_type_index(table_);
  schedule_requested();
  if (table_.get(Space::kTally, kRankBuildPrefix)) {
    if (table_.prepare_scan(Space::kTally)) build_pending();
    return true;
  }
  if (next_collection_.empty()) return indexed_types;
  if (table_.prepare_scan(Space::kTally)) schedule_stored_collections();
  return true;
}

Space RankIndexBuilder::space_of(ByteView collection) const {
  return type_of_collection(collection) == DataType::kSortedSet ? Space::kOrder : element_space_;
}

void RankIndexBuilder::schedule_stored_collections() {
  std::vector<std::string> large;
  std::size_t allowance = kRankStepRows;
  const std::string from = std::exchange(next_collection_, {});
  table_.scan(Space::kTally, from, {}, [&](ByteView collection, ByteView) {
    if (gets_index_when_large(collection) && tally_of(table_, collection) >= kRankIndexEagerSize) {
      large.emplace_back(collection);
    }
    if (spend_rows(allowance, 4, collection.size())) return true;
    next_collection_ = std::string(collection) + '\0';
    return false;
  });
  // No build is pending, so a tree that exists is complete.
  for (const std::string& collection : large) {
    if (rank_tree(collection).empty(table_)) schedule_rank_build(table_, collection);
  }
}

void RankIndexBuilder::build_pending() {
  for (std::size_t allowance = kRankStepRows; allowance > 0;) {
    std::string collection, from;
    table_.scan(Space::kTally, rank_build_row(kElementArea), end_of_collection(kRankBuildPrefix),
                [&](ByteView row, ByteView built_to) {
                  collection = row.substr(kRankBuildPrefix.size());
                  from = built_to;
                  return false;
                });
    if (collection.empty()) return table_.erase(Space::kTally, kRankBuildPrefix);
    if (!table_.prepare_scan(space_of(collection))) return;
    extend(collection, from, allowance);
    spend_rows(allowance, kRankStepCollectionRows, collection.size());
  }
}

void RankIndexBuilder::extend(const std::string& collection, const std::string& from,
                              std::size_t& allowance) {
  // Release 0.1.0 may have shrunk the collection after the build was scheduled.
  if (tally_of(table_, collection) < kRankIndexKeepSize) {
    return table_.erase(Space::kTally, rank_build_row(collection));
  }
  std::vector<std::string> keys;
  const Space space = space_of(collection);
  const bool has_tombstones = space == element_space_ && is_tombstone_ != nullptr;
  std::string next;
  table_.scan(space, collection + from, end_of_collection(collection),
              [&](ByteView name, ByteView value) {
                const ByteView key = name.substr(collection.size());
                if (!has_tombstones || !is_tombstone_(value)) keys.emplace_back(key);
                if (spend_rows(allowance, 1, name.size())) return true;
                next = std::string(key) + '\0';
                return false;
              });
  rank_tree(collection).append(table_, keys);
  if (next.empty()) {
    table_.erase(Space::kTally, rank_build_row(collection));
  } else {
    table_.put(Space::kTally, rank_build_row(collection), next);
  }
}

}  // namespace capstan
