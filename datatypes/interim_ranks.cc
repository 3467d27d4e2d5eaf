#include "datatypes/interim_ranks.h"

#include <utility>
#include <vector>

#include "core/util/check.h"
#include "datatypes/rank_index.h"

namespace capstan {

void InterimRanks::note_scan(const Table& table, const std::string& collection, std::size_t keys) {
  constexpr std::size_t kUseBytes = 128;
  if (keys < kRankIndexBuildSize) return;
  std::shared_ptr<InterimRanks>& ranks = table.interim_ranks();
  if (!ranks || ranks->is_full()) ranks = std::make_shared<InterimRanks>();
  const auto [use, is_new] = ranks->uses_.try_emplace(collection);
  if (is_new) ranks->name_bytes_ += kUseBytes + collection.size();
  use->second.scanned += keys;
}

std::shared_ptr<const Table> InterimRanks::find(const Table& table, const std::string& collection,
                                                std::size_t size, const Scan& scan) {
  // NOLINTNEXTLINE(performance-unnecessary-copy-initialization): the table's pointer can be reset
  const std::shared_ptr<InterimRanks> ranks = table.interim_ranks();
  if (!ranks) return nullptr;
  const auto found = ranks->uses_.find(collection);
  if (found == ranks->uses_.end()) return nullptr;
  Use& use = found->second;
  if (!use.complete) {
    if (use.scanned < 2 * size) return nullptr;
    table.interim_ranks().reset();  // the build can be suspended, or fail
    if (!ranks->build(collection, size, scan)) return nullptr;
    use.complete = true;
    if (ranks->has_savepoint_) ranks->built_since_savepoint_.push_back(collection);
    table.interim_ranks() = ranks;
  }
  return {ranks, &ranks->trees_};
}

bool InterimRanks::build(ByteView collection, std::size_t size, const Scan& scan) {
  constexpr std::size_t kBatchBytes = std::size_t{64} << 10;
  const CountedTree tree = rank_tree(collection);
  CAPSTAN_ASSERT(tree.empty(trees_));
  std::vector<std::string> batch;
  std::size_t bytes = 0;
  scan([&](ByteView key) {
    bytes += sizeof(std::string) + batch.emplace_back(key).size();
    if (--size > 0 && bytes < kBatchBytes) return true;
    tree.append(trees_, batch);
    batch.clear();
    bytes = 0;
    return size > 0 && !is_full();
  });
  return size == 0 && !is_full();
}

void InterimRanks::update(const Table& table, ByteView collection,
                          std::span<const CountedTree::Edit> edits) {
  // NOLINTNEXTLINE(performance-unnecessary-copy-initialization): the table's pointer can be reset
  const std::shared_ptr<InterimRanks> ranks = table.interim_ranks();
  if (!ranks) return;
  const auto use = ranks->uses_.find(collection);
  if (use == ranks->uses_.end() || !use->second.complete) return;
  rank_tree(collection).apply(ranks->trees_, edits);
  if (ranks->is_full()) table.interim_ranks().reset();
}

void InterimRanks::set_savepoint(Table& table) {
  table.set_savepoint();
  if (InterimRanks* ranks = table.interim_ranks().get()) {
    ranks->trees_.set_savepoint();
    ranks->has_savepoint_ = true;
  }
}

void InterimRanks::roll_back(Table& table) {
  std::shared_ptr<InterimRanks> ranks = table.interim_ranks();
  table.roll_back();
  if (!ranks || !std::exchange(ranks->has_savepoint_, false)) return;
  ranks->trees_.roll_back();
  for (const std::string& collection : std::exchange(ranks->built_since_savepoint_, {})) {
    ranks->uses_.at(collection).complete = false;
  }
  table.interim_ranks() = std::move(ranks);
}

}  // namespace capstan
