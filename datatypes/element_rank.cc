#include "datatypes/element_rank.h"

#include <algorithm>
#include <exception>
#include <numeric>
#include <utility>

#include "core/util/check.h"
#include "core/util/coding.h"
#include "core/util/concat.h"
#include "core/util/sliced_task.h"
#include "datatypes/legacy/rank_index.h"

namespace capstan::data {
namespace {

// Stepping over this many keys costs about as much as another descent of the index.
constexpr std::size_t kKeysPerDescent = 64;

// Reads sort keys from the rows of the elements.
void scan_sort_keys(const DataStore& store, ByteView collection, const SortKeyRange& range,
                    bool backwards, const CountedTree::KeyVisitor& visit) {
  const std::string from = concat(collection, range.from);
  const std::string to = range.to ? concat(collection, *range.to) : end_of_collection(collection);
  if (from >= to) return;
  const auto visit_row = [&](ByteView name) { return visit(name.substr(collection.size())); };
  if (static_cast<DataType>(collection.back()) == DataType::kSortedSet) {
    store.scan_index(Space::kOrder, from, to, backwards,
                     [&](ByteView name, ByteView) { return visit_row(name); });
  } else {
    CAPSTAN_ASSERT(!backwards);
    store.names(from, to, visit_row);
  }
}

}  // namespace

std::string end_of_score(double score) {
  const std::string begin = order_name({}, score);
  std::string end;
  put_u64_be(end, Reader(begin).u64_be() + 1);
  return end;
}

// An exceeded budget throws, and an exception must not pass through an engine's scan.
void ElementOrder::StoredOrder::walk(const Table& /*table*/, std::size_t skip, bool backwards,
                                     const CountedTree::KeyVisitor& visit) const {
  std::exception_ptr thrown;
  const auto guarded = [&](ByteView key) {
    try {
      return visit(key);
    } catch (...) {
      thrown = std::current_exception();
      return false;
    }
  };
  index->walk(collection, skip, backwards, std::cref(guarded));
  if (thrown) std::rethrow_exception(thrown);
}

ElementOrder::ElementOrder(const DataStore& store, const Elements& elements)
    : store_(store),
      table_(store.table()),
      collection_(elements.name()),
      size_(elements.size_in(table_)) {
  if (size_ == 0) return;
  if (const CollectionIndex* stored = store.context().collection_index) {
    index_ = StoredOrder{stored, collection_};
  } else if (static_cast<DataType>(collection_.back()) == DataType::kList) {
    index_.emplace(std::in_place_type<ListIndex>, table_, collection_);
  } else {
    index_ = rank_index_of(table_, collection_);
  }
  if (index_) return;
  if (const BatchRead* read = store.context().batch_read) {
    const bool by_score = has_order(collection_);
    read->before_scan(store, by_score ? std::optional(Space::kOrder) : std::nullopt);
    store.charge_work(size_ * 4 * kLookupCost +
                      large_member_weight(table_, collection_) * kKeyBytesMax);
  }
  if (size_ >= kRankIndexBuildSize) table_.request_index(collection_);
}

std::size_t ElementOrder::count(const SortKeyRange& range) const {
  charge_seek();
  if (index_) {
    const Ranks ranks = ranks_of(*index_, range);
    return ranks.end - ranks.begin;
  }
  std::size_t count = 0;
  scan(range, false, 0, [&](ByteView) {
    ++count;
    return true;
  });
  return count;
}

std::vector<std::string> ElementOrder::select(const SortKeyRange& range, bool backwards,
                                              std::size_t skip, std::size_t limit) const {
  charge_seek();
  std::vector<std::string> keys;
  if (limit == 0) return keys;
  keys.reserve(std::min(limit, kKeysPerDescent));
  const auto keep = [&](ByteView key) {
    charge_key(key);
    keys.emplace_back(key);
    return keys.size() < limit;
  };
  scan(range, backwards, skip, std::cref(keep));
  return keys;
}

void ElementOrder::charge_each() const {
  charge_seek();
  store_.charge_work(size_ * (kElementCost + collection_.size()));
}

void ElementOrder::each(const CountedTree::KeyVisitor& visit) const {
  charge_each();
  scan({}, false, 0, visit);
}

std::vector<std::string> ElementOrder::at(std::span<const std::size_t> ranks) const {
  std::vector<std::size_t> ascending(ranks.size());
  std::iota(ascending.begin(), ascending.end(), std::size_t{0});
  std::ranges::sort(ascending, {}, [&](std::size_t i) { return ranks[i]; });
  std::vector<std::string> keys(ranks.size());
  for (auto next = ascending.begin(); next != ascending.end();) {
    const auto first = next;
    std::size_t rank = ranks[*next];
    scan({}, false, rank, [&](ByteView key) {
      for (; next != ascending.end() && ranks[*next] == rank; ++next) {
        charge_seek();
        charge_key(key);
        keys[*next] = key;
      }
      ++rank;
      return next != ascending.end() && (!index_ || ranks[*next] - rank < kKeysPerDescent);
    });
    CAPSTAN_ASSERT(next != first);
  }
  return keys;
}

ElementOrder::Ranks ElementOrder::ranks_of(const Index& index, const SortKeyRange& range) const {
  const auto rank = [&](ByteView key) {
    return std::visit([&](const auto& keys) { return keys.rank(table_, key); }, index);
  };
  const std::size_t begin = range.from.empty() ? 0 : rank(range.from);
  return {begin, range.to ? std::max(begin, rank(*range.to)) : size_};
}

// Charges nothing itself. The visitor may charge.
void ElementOrder::scan(const SortKeyRange& range, bool backwards, std::size_t skip,
                        const CountedTree::KeyVisitor& visit) const {
  if (skip >= size_) return;
  if (index_) {
    const auto [begin, end] = ranks_of(*index_, range);
    if (skip >= end - begin) return;
    std::size_t left = end - begin - skip;
    skip += backwards ? size_ - end : begin;
    const auto within = [&](ByteView key) { return visit(key) && --left > 0; };
    std::visit([&](const auto& keys) { keys.walk(table_, skip, backwards, std::cref(within)); },
               *index_);
    return;
  }
  // An exceeded budget throws, and an exception must not pass through an engine's scan.
  std::exception_ptr thrown;
  std::size_t seen = 0;
  scan_sort_keys(store_.unmetered(), collection_, range, backwards, [&](ByteView key) {
    try {
      ++seen;
      return (seen <= skip || visit(key)) && seen < size_;
    } catch (...) {
      thrown = std::current_exception();
      return false;
    }
  });
  if (thrown) std::rethrow_exception(thrown);
}

void ElementOrder::charge_seek() const { store_.charge_work(2 * kLookupCost + collection_.size()); }

void ElementOrder::charge_key(ByteView key) const {
  store_.charge_work(kElementCost + collection_.size() + key.size());
  store_.charge_memory(kElementCost + key.size());
  SlicedTask::count_work();
}

std::string element_at(const DataStore& store, const Elements& elements, std::size_t index) {
  std::string element;
  const auto find = [&] {
    element = std::move(ElementOrder(store, elements).select({}, false, index, 1).at(0));
  };
  store.transiently(std::cref(find));
  return element;
}

}  // namespace capstan::data
