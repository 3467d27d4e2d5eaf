#include "cp/state/pages/collections.h"

#include <algorithm>
#include <ranges>
#include <utility>
#include <vector>

#include "core/util/check.h"
#include "core/util/concat.h"
#include "core/util/sliced_task.h"
#include "cp/raft/mutants.h"
#include "cp/state/element_conversion.h"
#include "cp/state/pages/row_order.h"
#include "datatypes/data_elements.h"
#include "datatypes/legacy/rank_index.h"

namespace capstan::cp {

// ---- Reading ------------------------------------------------------------------------------------

std::size_t Collections::in_rows(ByteView collection) const {
  return pages_.has_rows_under(collection) ? tally_of(table_, collection) : 0;
}

// A read of a row can suspend the job, so it precedes the look at the open key.
std::size_t Collections::size_of(ByteView collection) const {
  const std::size_t rows = in_rows(collection);
  const PagedKey::Collection* paged = in_pages(collection);
  return rows + (paged != nullptr ? paged->size : 0);
}

std::uint64_t Collections::large_members(ByteView collection) const {
  const std::uint64_t rows =
      pages_.has_rows_under(collection) ? large_members_of(table_, collection) : 0;
  const PagedKey::Collection* paged = in_pages(collection);
  return rows + (paged != nullptr ? paged->large_members : 0);
}

Revision Collections::revision_of(ByteView collection) const {
  if (const PagedKey::Collection* paged = in_pages(collection)) return paged->revision;
  return pages_.has_rows_under(collection) ? capstan::revision_of(table_, collection) : Revision();
}

bool Collections::may_have_generations() const {
  return (!pages_.is_complete() && capstan::may_have_generations(table_)) ||
         pages_.may_have_generations();
}

bool Collections::has_collection(ByteView key) const {
  if (collections(table_) == 0) return false;
  std::string name = generation_name(key);
  std::uint64_t generation = 0;
  if (const auto text = may_have_generations() ? live_.value(name) : std::nullopt) {
    generation = static_cast<std::uint64_t>(data::integer(*text).value_or(0));
    name = collection_name(key, DataType::kHash, generation);
  }
  name.pop_back();
  if (pages_.holds(name)) {
    const PagedKey& paged = pages_.open(name);
    const ByteView current = ByteView(name).substr(paged.name().size());
    for (const PagedKey::Collection& one : paged.collections()) {
      const bool is_data = one.suffix.back() != static_cast<char>(DataType::kGeneration);
      if (is_data && ByteView(one.suffix).substr(0, one.suffix.size() - 1) == current) return true;
    }
  }
  if (!pages_.has_rows_under(name)) return false;
  CollectionSizes sizes(key, generation);
  return std::ranges::any_of(kDataTypes, [&](DataType type) { return sizes.of(table_, type) > 0; });
}

void Collections::each(ByteView from, ByteView to, const DataStore::NameVisitor& visit) const {
  bool goes_on = true;
  std::string last;  // in pages
  const auto each_in_rows = [&](ByteView first, ByteView end) {
    if (!goes_on || (!end.empty() && first >= end)) return;
    table_.scan(Space::kTally, first, end,
                [&](ByteView name, ByteView) { return name == last || (goes_on = visit(name)); });
  };
  if (!pages_.is_started()) return each_in_rows(from, to);
  each_in_rows(from, to.empty() ? kFirstPagedName : std::min(to, kFirstPagedName));
  goes_on = goes_on && pages_.each_key(from, to, [&](const PagedKey& key) {
    return std::ranges::all_of(key.collections(), [&](const PagedKey::Collection& one) {
      last = concat(key.name(), one.suffix);
      return last < from || (!to.empty() && last >= to) || visit(last);
    });
  });
  if (pages_.is_complete()) return;
  each_in_rows(std::max({from, kFirstPagedName, head_name_in(pages_.boundary())}), to);
}

std::size_t Collections::rank(ByteView collection, ByteView sort_key) const {
  const std::size_t paged =
      pages_.holds(collection) ? pages_.open(collection).rank(collection, sort_key) : 0;
  return paged + (in_rows(collection) > 0 ? RowOrder(table_, collection).rank(sort_key) : 0);
}

void Collections::walk(ByteView collection, std::size_t skip, bool backwards,
                       const CountedTree::KeyVisitor& visit) const {
  if (in_pages(collection) == nullptr) {
    if (skip < in_rows(collection)) RowOrder(table_, collection).walk(skip, backwards, visit);
  } else if (in_rows(collection) == 0) {
    pages_.share(collection)->walk(collection, skip, backwards, visit);
  } else {
    walk_both_parts(collection, skip, backwards, visit);
  }
}

// The boundary divides a sorted set by member, so its two parts interleave. All positions here are
// counted in the direction of the walk.
void Collections::walk_both_parts(ByteView collection, std::size_t skip, bool backwards,
                                  const CountedTree::KeyVisitor& visit) const {
  const std::shared_ptr<const PagedKey> key = pages_.share(collection);
  const std::size_t row_count = in_rows(collection),
                    paged_count = key->collection(collection)->size;
  const RowOrder rows(table_, collection);
  const auto paged_at = [&](std::size_t at) {
    std::optional<std::string> found;
    key->walk(collection, at, backwards, [&](ByteView sort_key) {
      found = sort_key;
      return false;
    });
    return found;
  };
  const auto is_skipped = [&](std::size_t at) {
    const std::size_t less = rows.rank(paged_at(at).value_or(""));
    return at + (backwards ? row_count - less : less) < skip;
  };
  std::size_t at = 0;
  for (std::size_t end = std::min(skip, paged_count); at < end;) {
    const std::size_t middle = (at + end) / 2;
    is_skipped(middle) ? at = middle + 1 : end = middle;
  }
  std::optional<std::string> next = paged_at(at);
  bool goes_on = true;
  if (skip - at < row_count) {
    rows.walk(skip - at, backwards, [&](ByteView sort_key) {
      for (; goes_on && next && (*next < sort_key) != backwards; next = paged_at(++at)) {
        goes_on = visit(*next);
      }
      return goes_on = goes_on && visit(sort_key);
    });
  }
  if (goes_on) key->walk(collection, at, backwards, visit);
}

// ---- Writing ------------------------------------------------------------------------------------

PagedKey::Replaced Collections::set_paged(ByteView name, std::optional<ByteView> value,
                                          Revision modified, Revision revision) {
  const SlicedTask::Pin pin;
  const PagedKey::Replaced replaced = live_.set_paged(name, value, modified, revision);
  if (!replaced.existed && !value) return replaced;
  const ByteView collection = collection_prefix(name);
  if (collection.back() == static_cast<char>(DataType::kSketch)) {
    table_.summaries().erase(collection);
  }
  if (in_rows(collection) > 0) {
    if (!Mutants::on(Mutant::kPartKeepsRevision)) set_revision(collection, revision);
  } else if (replaced.collection_size == (value ? 1 : 0) && replaced.existed != value.has_value()) {
    count_whole_collection(table_, collection, value ? 1 : -1);
  }
  return replaced;
}

void Collections::row_changed(ByteView name, const std::optional<std::string>& was,
                              const std::optional<std::string>& is, Revision revision) {
  if (has_order(name)) {
    element_changed(table_, batch_, name, was, is, revision);
    batch_.flush(table_);
  } else {
    element_changed(table_, name, was, is, revision);
  }
  if ((!was && !is) || !pages_.is_started() || !can_be_paged(name)) return;
  const ByteView collection = collection_prefix(name);
  if (in_pages(collection) == nullptr) return;
  pages_.set_revision(collection, revision);
  // element_changed() has taken the rows for the whole collection.
  if (was.has_value() != is.has_value() && in_rows(collection) == (is ? 1 : 0) &&
      !Mutants::on(Mutant::kPartCountedAsCollection)) {
    count_whole_collection(table_, collection, is ? -1 : 1);
  }
}

void Collections::set_revision(ByteView collection, Revision revision) {
  if (in_pages(collection) != nullptr) pages_.set_revision(collection, revision);
  // A write that changes nothing only advances the revision.
  if (in_rows(collection) > 0) element_changed(table_, collection, "", "", revision);
}

// A value that has a row of its own stays there, unless it is very small or a score.
void Collections::move_rows_to_pages(std::size_t rows_max) {
  constexpr std::size_t kMovedBytesMax = 256 << 10;
  CAPSTAN_ASSERT(pages_.is_started() && !pages_.is_complete() && rows_max > 0);
  if (!table_.prepare_scan(Space::kNow, pages_.boundary())) return;
  const SlicedTask::Pin pin;
  std::vector<std::pair<std::string, std::string>> rows;
  std::optional<std::string> next;
  std::size_t bytes = 0;
  table_.scan(Space::kNow, pages_.boundary(), {}, [&](ByteView name, ByteView row) {
    if (rows.size() == rows_max || bytes >= kMovedBytesMax) {
      next = concat(name, ByteView("\0", Mutants::on(Mutant::kBoundarySkipsRow) ? 1 : 0));
      return false;
    }
    bytes += name.size() + row.size();
    std::string& stored = rows.emplace_back(name, row).second;
    if (NowRow old = parse_now(row); old.has_history) {
      const std::string value = live_.value_of(name, old);
      bytes += value.size();
      old.value_size = value.size();
      if (value.size() <= kCopiedValueBytes || has_order(name)) {
        old = element_row({old.head.create}, {old.tip.at.revision}, value);
      }
      stored.clear();
      put_element_row(stored, old);
    }
    return true;
  });
  pages_.set_boundary(next);
  for (const auto& [name, stored] : rows) {
    const NowRow row = parse_now(stored);
    const ByteView collection = collection_prefix(name);
    const Revision revision = capstan::revision_of(table_, collection);
    pages_.set(name, &row, revision);
    table_.erase(Space::kNow, name);
    element_changed(table_, batch_, name, std::string(row.value.value_or("")), {}, revision);
    if (tally_of(table_, collection) == 0) count_whole_collection(table_, collection, 1);
  }
  batch_.flush(table_);
  pages_.save();
  if (!next) erase_index_progress(table_);
}

}  // namespace capstan::cp
