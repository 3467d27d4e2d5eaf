// The layout of a CP key from cluster version 5 (notation: core/util/coding.h; root and page:
// page_tree.cc).
//
//   "now": ff ff, escaped key, 00 01         v base revision, v payload bytes, list(b suffix,
//                                            v size, v revision, v large members), root
//   "tally": "P", that name, v page number   page
//
// The suffix of a collection is its generation and type (datatypes/element.h). The entries are:
//
//   suffix, element                          s create revision minus the base revision,
//                                            v twice the revisions since then, plus 1 for a value
//                                            in another row, then v its size or else rest value,
//                                            [that row is in the history: v its sub]
//   "~", suffix, sortable score, member      Empty
#include "cp/state/pages/paged_key.h"

#include <algorithm>
#include <utility>

#include "core/util/check.h"
#include "core/util/concat.h"
#include "core/util/sliced_task.h"
#include "datatypes/element.h"

namespace capstan::cp {
namespace {

constexpr ByteView kScoreEntries = "~";  // follows every suffix
// For Table::work(). An element that is found costs as much as a row.
constexpr std::size_t kSearchWork = 192, kEntryWork = 64;

bool is_sorted_set(ByteView collection) {
  return collection.back() == static_cast<char>(DataType::kSortedSet);
}

double score_in(const NowRow& row) {
  return score_of(std::string(row.value.value_or(""))).value_or(0);
}

}  // namespace

ByteView head_name_in(ByteView name) {
  if (!is_element(name)) return {};
  for (std::size_t at = kElementArea.size();; at += 2) {
    at = name.find('\0', at);
    if (at == ByteView::npos || at + 1 == name.size()) return {};
    if (name[at + 1] == '\1') return name.substr(0, at + 2);
  }
}

// ---- Rows ---------------------------------------------------------------------------------------

void PagedKey::Head::parse(ByteView row) {
  collections.clear();
  payload_bytes = 0;
  root = {};
  if (row.empty()) return;
  Reader in(row);
  base_revision = in.varint();
  payload_bytes = in.varint();
  for (std::uint64_t left = in.varint(); left > 0 && in.ok(); --left) {
    collections.push_back({std::string(in.bytes()), in.varint(), {in.varint()}, in.varint()});
  }
  root = in.raw(in.left());
  CAPSTAN_ASSERT(in.done() && !collections.empty());
}

void PagedKey::load(ByteView head_name, ByteView row) {
  page_prefix_.clear();
  append_all(page_prefix_, "P", head_name);
  head_.parse(row);
  std::size_t entries = 0;
  for (const Collection& one : head_.collections) {
    entries += one.size * (is_sorted_set(one.suffix) ? 2 : 1);
  }
  tree_.load(page_prefix_, std::exchange(head_.root, {}), entries);
  has_row_ = !row.empty();
  is_changed_ = false;
}

void PagedKey::save() {
  if (!std::exchange(is_changed_, false)) return;
  const SlicedTask::Pin pin;
  buffer_.clear();
  put_varint(buffer_, head_.base_revision);
  put_varint(buffer_, head_.payload_bytes);
  put_varint(buffer_, head_.collections.size());
  for (const Collection& one : head_.collections) {
    put_bytes(buffer_, one.suffix);
    put_varint(buffer_, one.size);
    put_varint(buffer_, one.revision.value);
    put_varint(buffer_, one.large_members);
  }
  tree_.save(buffer_);
  const bool had_row = std::exchange(has_row_, !head_.collections.empty());
  CAPSTAN_ASSERT(has_row_ || (tree_.size() == 0 && head_.payload_bytes == 0));
  if (has_row_) table_.put(Space::kNow, name(), buffer_);
  if (had_row && !has_row_) table_.erase(Space::kNow, name());
}

NowRow PagedKey::decode(ByteView entry) const {
  Reader in(entry);
  NowRow row;
  row.has_history = false;
  row.head.create = head_.base_revision + static_cast<std::uint64_t>(unzigzag(in.varint()));
  const std::uint64_t tagged = in.varint();
  row.tip.at.revision = row.head.create + tagged / 2;
  row.value_size = tagged % 2 == 1 ? in.varint() : row.value.emplace(in.raw(in.left())).size();
  if (in.left() > 0) {
    row.has_history = true;
    row.tip.at.sub = in.varint();
  }
  CAPSTAN_ASSERT(in.done());
  table_.add_work(kEntryWork + entry.size());
  return row;
}

ByteView PagedKey::encode(const NowRow& row, Revision created) {
  CAPSTAN_ASSERT(!(row.has_history && row.value) && row.value_size &&
                 row.tip.at.revision >= created.value);
  buffer_.clear();
  put_varint(buffer_, zigzag(static_cast<std::int64_t>(created.value - head_.base_revision)));
  put_varint(buffer_, 2 * (row.tip.at.revision - created.value) + (row.value ? 0 : 1));
  row.value ? void(buffer_.append(*row.value)) : put_varint(buffer_, row.value_size.value_or(0));
  if (row.has_history) put_varint(buffer_, row.tip.at.sub);
  return buffer_;
}

// ---- Reading ------------------------------------------------------------------------------------

const PagedKey::Collection* PagedKey::collection(ByteView name) const {
  const auto found = std::ranges::find(head_.collections, suffix_of(name), &Collection::suffix);
  return found == head_.collections.end() ? nullptr : &*found;
}

std::optional<NowRow> PagedKey::find(ByteView name) const {
  table_.add_work(kSearchWork + name.size());
  const std::optional<ByteView> entry = tree_.find(suffix_of(name));
  return entry ? std::optional(decode(*entry)) : std::nullopt;
}

bool PagedKey::scan(ByteView from, ByteView to, bool backwards, const ElementVisitor& visit) const {
  const ByteView head = name();
  CAPSTAN_ASSERT((from < head || from.starts_with(head)) && (to.empty() || to >= head));
  const ByteView first = from.starts_with(head) ? suffix_of(from) : ByteView();
  const ByteView end =
      to.starts_with(head) ? std::min(suffix_of(to), kScoreEntries) : kScoreEntries;
  bool goes_on = true;
  std::string element(head);
  const auto visit_entry = [&](ByteView suffix, ByteView entry) {
    if (backwards ? suffix < first : suffix >= end) return false;
    element.resize(head.size());
    append_all(element, suffix);
    return goes_on = visit(element, decode(entry));
  };
  if (first < end) tree_.walk_from(backwards ? end : first, backwards, std::cref(visit_entry));
  return goes_on;
}

PagedKey::Order PagedKey::order_of(ByteView collection) const {
  const ByteView suffix = suffix_of(collection);
  const bool by_score = is_sorted_set(suffix);
  Order order{concat(by_score ? kScoreEntries : ByteView(), suffix)};
  for (const Collection& one : head_.collections) {
    const bool precedes = one.suffix < suffix;
    if (one.suffix == suffix) order.size = one.size;
    if (by_score || precedes) order.first += one.size;
    if (by_score && precedes && is_sorted_set(one.suffix)) order.first += one.size;
  }
  return order;
}

std::size_t PagedKey::rank(ByteView collection, ByteView sort_key) const {
  const Order order = order_of(collection);
  return tree_.rank(concat(order.prefix, sort_key)) - order.first;
}

void PagedKey::walk(ByteView collection, std::size_t skip, bool backwards,
                    const CountedTree::KeyVisitor& visit) const {
  const Order order = order_of(collection);
  if (skip >= order.size) return;
  std::size_t left = order.size - skip;
  const auto visit_entry = [&](ByteView name, ByteView /*entry*/) {
    table_.add_work(kEntryWork + name.size());
    return visit(name.substr(order.prefix.size())) && --left > 0;
  };
  tree_.walk_at(order.first + (backwards ? left - 1 : skip), backwards, std::cref(visit_entry));
}

bool PagedKey::prefetch(ByteView name, const PageTree::LoadRow& load) const {
  if (!tree_.prefetch(suffix_of(name), load)) return false;
  const std::optional<NowRow> row = find(name);
  if (!row || row->value) return true;
  return row->has_history ? load(Space::kHistory, history_key(row->tip.at))
                          : load(Space::kOrder, large_value_key(name));
}

bool PagedKey::prefetch_ends(const Collection& collection, const PageTree::LoadRow& load) const {
  const std::string prefix = order_of(concat(name(), collection.suffix)).prefix;
  const bool has_first = tree_.prefetch(prefix, load);
  return tree_.prefetch(end_of_collection(prefix), load) && has_first;
}

// ---- Writing ------------------------------------------------------------------------------------

std::vector<PagedKey::Collection>::iterator PagedKey::position_of(ByteView suffix) {
  return std::ranges::find_if(head_.collections,
                              [&](const Collection& one) { return one.suffix >= suffix; });
}

PagedKey::Replaced PagedKey::set(ByteView name, const NowRow* row, Revision revision) {
  const ByteView prefix = collection_prefix(name), entry_name = suffix_of(name);
  const ByteView suffix = suffix_of(prefix), element = name.substr(prefix.size());
  const std::optional<NowRow> old = find(name);
  if (!old && row == nullptr) return {};
  is_changed_ = true;
  if (head_.collections.empty()) head_.base_revision = revision.value;
  Replaced replaced{
      old.has_value(), old && has_large_value(*old), {(old ? *old : *row).head.create}};
  if (old && old->has_history) replaced.history_row = old->tip.at;
  std::optional<double> old_score, new_score;
  if (old && is_sorted_set(suffix)) old_score = score_in(*old);
  if (row != nullptr && is_sorted_set(suffix)) new_score = score_in(*row);
  if (old) head_.payload_bytes -= entry_name.size() + old->value_size.value_or(0);
  if (row != nullptr) head_.payload_bytes += entry_name.size() + row->value_size.value_or(0);

  row != nullptr ? tree_.put_found(entry_name, encode(*row, replaced.created))
                 : tree_.erase_found();
  if (old_score && old_score != new_score) set_score_entry(suffix, *old_score, element, false);
  if (new_score && old_score != new_score) set_score_entry(suffix, *new_score, element, true);

  auto listed = position_of(suffix);
  if (listed == head_.collections.end() || listed->suffix != suffix) {
    listed = head_.collections.insert(listed, {std::string(suffix)});
  }
  const std::uint64_t by = std::uint64_t{row != nullptr} - std::uint64_t{replaced.existed};
  replaced.collection_size = listed->size += by;
  if (is_large_member(prefix, name)) listed->large_members += by;
  listed->revision = revision;
  if (listed->size == 0) head_.collections.erase(listed);
  return replaced;
}

void PagedKey::set_score_entry(ByteView collection, double score, ByteView member, bool exists) {
  const std::string name = order_name(concat(kScoreEntries, collection), score, member);
  const bool existed = tree_.find(name).has_value();
  CAPSTAN_ASSERT(existed != exists);
  exists ? tree_.put_found(name, {}) : tree_.erase_found();
  head_.payload_bytes += exists ? name.size() : 0 - name.size();
}

void PagedKey::set_revision(ByteView collection, Revision revision) {
  const auto listed = position_of(suffix_of(collection));
  CAPSTAN_ASSERT(listed != head_.collections.end() && listed->suffix == suffix_of(collection));
  listed->revision = revision;
  is_changed_ = true;
}

}  // namespace capstan::cp
