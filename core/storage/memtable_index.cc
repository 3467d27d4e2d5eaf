#include "core/storage/memtable_index.h"

#include <algorithm>
#include <iterator>
#include <utility>

#include "core/util/check.h"

namespace capstan {
namespace {

std::uint8_t first_byte_of(ByteView key) {
  return key.empty() ? 0 : static_cast<std::uint8_t>(key.front());
}

auto iterator_at(auto& items, std::size_t position) {
  return items.begin() + static_cast<std::ptrdiff_t>(position);
}

std::size_t count_below(const auto& items, ByteView key, auto key_of) {
  return static_cast<std::size_t>(std::ranges::lower_bound(items, key, {}, key_of) - items.begin());
}

}  // namespace

bool MemtableIndex::update(std::span<Row* const> rows, ByteView from, ByteView to,
                           std::size_t rows_max) {
  constexpr std::size_t kSkipsPerRow = 16;  // a row that is not inserted costs this much less
  constexpr std::size_t kKeptBatchRows = 4096;
  const std::uint8_t low = first_byte_of(from), high = to.empty() ? UINT8_MAX : first_byte_of(to);
  auto group = deferred_.lower_bound(low);
  const auto has_group = [&] { return group != deferred_.end() && group->first <= high; };
  while (has_group() && batch_.size() < rows_max) {
    batch_.push_back({0, group->second.back()});
    group->second.pop_back();
    if (group->second.empty()) group = deferred_.erase(group);
  }
  const bool has_deferred = has_group();
  for (std::size_t passed = 0;
       seen_ < rows.size() && batch_.size() + passed / kSkipsPerRow < rows_max;) {
    const Row* row = rows[seen_++];
    const std::uint8_t first = first_byte_of(row->key);
    if (row->space == space_ && first >= low && first <= high) {
      batch_.push_back({0, row});
      continue;
    }
    if (row->space == space_) deferred_[first].push_back(row);
    ++passed;
  }
  // In key order, an insertion needs no search or follows a path that is still in the CPU cache.
  if (batch_.size() > 1) sort_by_key(batch_, 0);
  Position previous{.leaf = SIZE_MAX};
  for (const SortItem& item : batch_) previous = insert(*item.row, previous);
  batch_.clear();
  if (batch_.capacity() > kKeptBatchRows) batch_.shrink_to_fit();
  return !has_deferred && seen_ == rows.size();
}

MemtableIndex::Position MemtableIndex::lower_bound(ByteView key) const {
  const std::size_t leaf = count_below(leaves_, key, [](const Leaf& one) { return one.last_key; });
  if (leaf == leaves_.size()) return {leaf, 0};
  return {leaf, count_below(leaves_[leaf].rows, key, [](const Row* row) { return row->key; })};
}

MemtableIndex::Position MemtableIndex::insert(const Row& row, Position previous) {
  constexpr std::size_t kLeafRowsMin = 128, kLeavesPerLeafRow = 16;
  ++insertions_;
  const bool is_last = leaves_.empty() || leaves_.back().last_key < row.key;
  if (leaves_.empty()) leaves_.emplace_back();
  Position at{previous.leaf, previous.row + 1};
  if (is_last) {
    at = {leaves_.size() - 1, leaves_.back().rows.size()};
  } else if (at.leaf >= leaves_.size() || at.row >= leaves_[at.leaf].rows.size() ||
             leaves_[at.leaf].rows[at.row]->key < row.key) {
    at = lower_bound(row.key);
  }
  Leaf& leaf = leaves_[at.leaf];
  leaf.rows.insert(iterator_at(leaf.rows, at.row), &row);
  if (is_last) leaf.last_key = row.key;
  // A split moves the following leaves, so the leaves of a large index hold more rows.
  if (leaf.rows.size() < std::max(kLeafRowsMin, leaves_.size() / kLeavesPerLeafRow)) return at;
  const std::size_t kept = leaf.rows.size() / 2;
  Leaf upper{leaf.last_key, {iterator_at(leaf.rows, kept), leaf.rows.end()}};
  leaf.rows.resize(kept);
  leaf.last_key = leaf.rows.back()->key;
  leaves_.insert(iterator_at(leaves_, at.leaf + 1), std::move(upper));
  return at;
}

void MemtableIndex::remove_newest(const Row& row, std::size_t rows_left) {
  if (seen_ <= rows_left) return;
  seen_ = rows_left;
  if (row.space != space_) return;
  const auto group = deferred_.find(first_byte_of(row.key));
  if (group != deferred_.end() && group->second.back() == &row) {
    group->second.pop_back();
    if (group->second.empty()) deferred_.erase(group);
    return;
  }
  const Position at = lower_bound(row.key);
  CAPSTAN_ASSERT(at.leaf < leaves_.size());
  Leaf& leaf = leaves_[at.leaf];
  CAPSTAN_ASSERT(leaf.rows[at.row] == &row);
  leaf.rows.erase(iterator_at(leaf.rows, at.row));
  if (leaf.rows.empty()) {
    leaves_.erase(iterator_at(leaves_, at.leaf));
  } else {
    leaf.last_key = leaf.rows.back()->key;
  }
}

MemtableCursor::MemtableCursor(const Memtable* memtable, Space space, ByteView from, ByteView to,
                               bool backwards)
    : end_(backwards ? from : to), backwards_(backwards) {
  if (memtable == nullptr) return;
  const ByteView start = backwards ? to : from;
  const bool from_end = backwards && to.empty();
  if (Memtable::comes_in_order(space)) {
    run_ = &memtable->run();
    at_.row =
        from_end ? run_->size() : count_below(*run_, start, &Memtable::Run::value_type::first);
  } else {
    index_ = &memtable->index(space, from, to);
    insertions_ = index_->insertions_;
    at_ =
        from_end ? MemtableIndex::Position{index_->leaves_.size(), 0} : index_->lower_bound(start);
  }
  backwards ? step_back() : load();
}

void MemtableCursor::next() {
  if (index_ != nullptr && insertions_ != index_->insertions_) {
    insertions_ = index_->insertions_;
    at_ = index_->lower_bound(row_->key);
  }
  if (backwards_) return step_back();
  ++at_.row;
  if (index_ != nullptr && at_.row == index_->leaves_[at_.leaf].rows.size())
    at_ = {at_.leaf + 1, 0};
  // Neighbours in key order are far apart in memory. The key and the value follow their row.
  constexpr std::size_t kAhead = 6;
  if (index_ != nullptr && at_.row > 0 &&
      at_.row + kAhead < index_->leaves_[at_.leaf].rows.size()) {
    const auto* row =
        reinterpret_cast<const char*>(index_->leaves_[at_.leaf].rows[at_.row + kAhead]);
    for (const std::size_t offset : {0U, 64U, 128U}) __builtin_prefetch(row + offset);
  }
  load();
}

void MemtableCursor::step_back() {
  row_ = nullptr;
  if (at_.row == 0) {
    if (index_ == nullptr || at_.leaf == 0) return;
    at_.row = index_->leaves_[--at_.leaf].rows.size();
  }
  --at_.row;
  load();
}

void MemtableCursor::load() {
  row_ = nullptr;
  if (index_ != nullptr ? at_.leaf == index_->leaves_.size() : at_.row == run_->size()) return;
  const Memtable::Row* row =
      index_ != nullptr ? index_->leaves_[at_.leaf].rows[at_.row] : (*run_)[at_.row].second;
  if (end_.empty() || (row->key < end_) != backwards_) row_ = row;
}

}  // namespace capstan
