#include "ap/key/score_order.h"

#include <algorithm>
#include <utility>

#include "ap/key/mutants.h"
#include "ap/key/row_place.h"

namespace capstan::ap {
namespace {

constexpr char kMemberInitial = static_cast<char>(DataType::kSortedSet);
// A set keeps its tree until it is half as large.
constexpr std::size_t kTreeMembersMin = 64;

// A renewal can show a member before the part with its value has been merged. The tree omits it.
std::optional<std::string> sort_key_of(ByteView element, const KeyCell& cell,
                                       const DotSpans& visible) {
  if (!element.starts_with(kMemberInitial) || !cell.exists(visible)) return std::nullopt;
  if (cell.reg.is_shown(visible) && !cell.reg.value) return std::nullopt;
  std::string buffer;
  const std::string text(text_of(cell, element, visible, buffer));
  return order_name({}, score_of(text).value_or(0), element.substr(1));
}

}  // namespace

CountedTree score_tree(ByteView key) {
  std::string prefix(1, kMemberInitial);
  put_name(prefix, key);
  return CountedTree(std::move(prefix));
}

std::vector<std::string> sort_keys_of(const KeyPages& cells, const DotSpans& visible) {
  std::vector<std::string> keys;
  cells.each({&kMemberInitial, 1}, visible, [&](ByteView element, const KeyCell& cell) {
    std::optional<std::string> key = sort_key_of(element, cell, visible);
    if (key) keys.push_back(*std::move(key));
    return element.starts_with(kMemberInitial);
  });
  std::ranges::sort(keys);
  return keys;
}

void ScoreOrder::replaced(const KeyPages::Replaced& old, const DotSpans& stored_visible) {
  if (replaced_.contains(old.element)) return;
  replaced_.emplace(old.element, sort_key_of(old.element, old.cell, stored_visible));
}

void ScoreOrder::update(Table& table, StoredKey& key, StoredHead stored) {
  const KeyPages& cells = key.cells();
  bool& has_tree = key.notes().has_score_tree;
  if (!has_tree && !cells.may_have(kMemberInitial)) return;
  const DotSpans visible = key.head().visible();
  const DotSpans& indexed = stored.visible;
  auto& old = replaced_;
  const std::size_t members = cells.count(kMemberInitial, visible);
  // A new head that hides most members costs as much as the remaining ones.
  if (!has_tree || members < kTreeMembersMin / 2 ||
      2 * members < cells.count(kMemberInitial, indexed)) {
    if (has_tree) score_tree(key.name()).clear(table);
    has_tree = members >= kTreeMembersMin;
    if (has_tree) score_tree(key.name()).append(table, sort_keys_of(cells, visible));
    return;
  }
  // New writes become visible too, but only in replaced cells.
  DotSpans changed = indexed.without(visible);
  for (const DotSpan& span : visible.without(indexed)) {
    changed.add({span.actor, span.after, std::min(span.last, stored.seen.of(span.actor))});
  }
  if (!changed.empty() && !key_mutants::score_order_ignores_head) {
    cells.scan(
        {&kMemberInitial, 1},
        [&](const CellSummary& some) { return some.live.intersects(changed); },
        [&](ByteView element, const KeyCell& cell) {
          std::optional<std::string> was = sort_key_of(element, cell, indexed);
          if (was != sort_key_of(element, cell, visible)) old.emplace(element, std::move(was));
          return true;
        });
  }
  std::vector<std::pair<std::string, bool>> changes;
  for (auto& [element, was] : old) {
    std::optional<std::string> is = sort_key_of(element, cells.get(element), visible);
    if (was == is) continue;
    if (was) changes.emplace_back(*std::move(was), false);
    if (is) changes.emplace_back(*std::move(is), true);
  }
  std::ranges::sort(changes);
  std::vector<CountedTree::Edit> edits;
  edits.reserve(changes.size());
  for (const auto& [sort_key, inserts] : changes) edits.push_back({sort_key, inserts});
  if (!edits.empty()) score_tree(key.name()).apply(table, edits);
}

}  // namespace capstan::ap
