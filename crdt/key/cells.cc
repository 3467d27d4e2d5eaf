#include "crdt/key/cells.h"

#include <algorithm>
#include <utility>

namespace capstan {

void CellSummary::add(const KeyCell& cell) {
  const bool has_tombstone =
      cell.reg.deletes || std::ranges::any_of(cell.slots, &KeySlot::is_removed);
  const auto add_write = [&](const Dot& dot) {
    writes.widen(span_of(dot));
    if (has_tombstone) tombstones.widen(span_of(dot));
  };
  if (cell.reg.tag.dot) add_write(cell.reg.tag.dot);
  if (cell.reg.is_value()) live.widen(span_of(cell.reg.tag.dot));
  for (const KeySlot& slot : cell.slots) {
    add_write(slot.dot());
    live.widen(slot.increments());
  }
}

void CellSummary::add(const CellSummary& other) {
  for (const auto part : {&CellSummary::writes, &CellSummary::live, &CellSummary::tombstones}) {
    for (const DotSpan& span : other.*part) (this->*part).widen(span);
  }
}

const KeyCell& CellMap::get(std::string_view element) const {
  static const KeyCell kEmpty;
  const auto at = cells_.find(element);
  return at == cells_.end() ? kEmpty : at->second;
}

void CellMap::set(std::string_view element, KeyCell&& cell) {
  const auto at = cells_.lower_bound(element);
  if (at == cells_.end() || at->first != element) {
    if (!cell.empty()) cells_.emplace_hint(at, element, std::move(cell));
  } else if (cell.empty()) {
    cells_.erase(at);
  } else {
    at->second = std::move(cell);
  }
}

void CellMap::scan(std::string_view first, const Filter& filter, const Visitor& visit) const {
  for (auto at = cells_.lower_bound(first); at != cells_.end(); ++at) {
    CellSummary one;
    one.add(at->second);
    if (filter(one) && !visit(at->first, at->second)) return;
  }
}

CellSummary CellMap::summary() const {
  CellSummary all;
  for (const auto& [element, cell] : cells_) all.add(cell);
  return all;
}

std::size_t CellMap::count(const DotSpans& visible) const {
  return static_cast<std::size_t>(std::ranges::count_if(
      cells_, [&](const auto& entry) { return entry.second.exists(visible); }));
}

}  // namespace capstan
