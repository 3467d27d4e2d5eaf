#include "crdt/key/cell.h"

#include <algorithm>
#include <iterator>
#include <utility>

#include "core/util/check.h"
#include "crdt/key/mutants.h"

namespace capstan {
namespace {

KeySlot& slot_of(std::vector<KeySlot>& slots, const Actor& actor) {
  const auto at = std::ranges::lower_bound(slots, actor, {}, &KeySlot::actor);
  return at != slots.end() && at->actor == actor ? *at : *slots.insert(at, {actor});
}

void join_slot(KeySlot& ours, const KeySlot& theirs) {
  if (theirs.begun > ours.begun) ours = theirs;
  if (theirs.begun != ours.begun) return;
  std::vector<KeySlot::Total> totals;
  std::ranges::set_union(ours.totals, theirs.totals, std::back_inserter(totals), {},
                         &KeySlot::Total::at, &KeySlot::Total::at);
  ours.totals = std::move(totals);
  ours.last = std::max(ours.last, theirs.last);
  ours.removed = std::max(ours.removed, theirs.removed);
  ours.kind = std::max(ours.kind, theirs.kind);
  ours.kind_at = std::max(ours.kind_at, theirs.kind_at);
}

// A replica that has seen a write and does not hold it has replaced or collected it.
KeyRegister joined_register(const KeyRegister& ours, const KeyRegister& theirs,
                            const VersionVector& we_saw, const VersionVector& they_saw) {
  if (ours.tag == theirs.tag) {
    // A converted edit can lack its origin on one side.
    Dot origin = ours.origin;
    if (theirs.origin != theirs.tag.dot) {
      origin = origin == ours.tag.dot ? theirs.origin : std::min(origin, theirs.origin);
    }
    return {ours.tag, origin, ours.deletes, ours.value ? ours.value : theirs.value};
  }
  const bool is_replaced = they_saw.covers(ours.tag.dot);
  if (!we_saw.covers(theirs.tag.dot) && (is_replaced || ours.tag < theirs.tag)) return theirs;
  return is_replaced ? KeyRegister() : ours;
}

}  // namespace

Amount KeySlot::total_at(Sequence position) const {
  const auto after = std::ranges::upper_bound(totals, position, {}, &Total::at);
  return after == totals.begin() ? Amount() : std::prev(after)->sum;
}

Sequence KeySlot::floor(const DotSpans& visible) const {
  const auto first = std::ranges::find_if(visible, [&](const DotSpan& span) {
    return span.actor == actor && span.last >= begun && span.last > removed;
  });
  return first == visible.end() ? last : std::clamp(first->after, removed, last);
}

const KeySlot* KeyCell::find(const Actor& actor) const {
  const auto at = std::ranges::find(slots, actor, &KeySlot::actor);
  return at == slots.end() ? nullptr : &*at;
}

bool KeyCell::has_increments(const DotSpans& visible) const {
  return std::ranges::any_of(slots,
                             [&](const KeySlot& slot) { return slot.floor(visible) < slot.last; });
}

CellContents KeyCell::read(const DotSpans& visible) const {
  CellContents contents = read_counter(visible);
  if (reg.is_shown(visible)) {
    CAPSTAN_ASSERT(reg.value || key_mutants::freed_value_not_fetched);
    contents.value = reg.value;
  }
  return contents;
}

CellContents KeyCell::read_counter(const DotSpans& visible) const {
  CellContents contents;
  for (const KeySlot& slot : slots) {
    const Sequence floor = slot.floor(visible);
    if (floor == slot.last) continue;
    contents.sum = contents.sum.value_or(0) + slot.total_at(slot.last) - slot.total_at(floor);
    if (slot.kind_at > floor) contents.kind = std::max(contents.kind, slot.kind);
  }
  return contents;
}

bool KeyCell::is_covered_by(const VersionVector& vector) const {
  return vector.covers(reg.tag.dot) &&
         std::ranges::all_of(slots, [&](const KeySlot& slot) { return vector.covers(slot.dot()); });
}

bool KeyCell::add(const Dot& dot, const Amount& by, CounterKind kind, Sequence cleared) {
  KeySlot& own = slot_of(slots, dot.actor);
  if (own.last <= std::max(own.removed, cleared)) own = {dot.actor, dot.sequence};
  own.last = dot.sequence;
  if (kind != CounterKind::kInteger) {
    own.kind = std::max(own.kind, kind);
    own.kind_at = dot.sequence;
  }
  if (by == 0) return false;
  const bool had_total = !own.totals.empty();
  const Amount sum = own.total_at(own.last) + by;
  if (had_total && own.totals.back().at == own.last) own.totals.pop_back();
  own.totals.push_back({own.last, sum});
  return had_total;
}

// A sync finds a changed cell by a new dot, so the actor's own slot takes the dot as an increment
// that is already removed.
void KeyCell::reset(const Dot& dot) {
  if (slots.empty()) return;
  slot_of(slots, dot.actor) = {dot.actor, dot.sequence, dot.sequence};
  for (KeySlot& slot : slots) slot.removed = slot.last;
}

KeyCell KeyCell::joined(const KeyCell& other, const VersionVector& we_saw,
                        const VersionVector& they_saw) const {
  KeyCell cell{joined_register(reg, other.reg, we_saw, they_saw), slots};
  std::erase_if(cell.slots, [&](const KeySlot& ours) {
    return other.find(ours.actor) == nullptr && they_saw.covers(ours.dot());
  });
  for (const KeySlot& theirs : other.slots) {
    const bool is_collected = find(theirs.actor) == nullptr && we_saw.covers(theirs.dot());
    if (!is_collected || key_mutants::collected_slot_returns) {
      join_slot(slot_of(cell.slots, theirs.actor), theirs);
    }
  }
  return cell;
}

void KeyCell::compact(std::span<const Dot> edges) {
  for (KeySlot& slot : slots) {
    for (std::size_t later = slot.totals.size(); later-- > 1;) {
      const auto is_needed_at = [&](Sequence position) {
        return slot.totals[later - 1].at <= position && position < slot.totals[later].at;
      };
      if (is_needed_at(slot.removed) || std::ranges::any_of(edges, [&](const Dot& edge) {
            return edge.actor == slot.actor && is_needed_at(edge.sequence);
          })) {
        continue;
      }
      slot.totals.erase(slot.totals.begin() + static_cast<std::ptrdiff_t>(later - 1));
    }
  }
}

// A removed slot does not name its removal, so it waits for all writes of the cell.
void KeyCell::collect(const VersionVector& stable, const VersionVector& deleted) {
  const bool is_stable = is_covered_by(stable);
  if ((reg.deletes ? stable : deleted).covers(reg.tag.dot)) reg = {};
  std::erase_if(slots, [&](const KeySlot& slot) {
    return deleted.covers(slot.dot()) || (is_stable && slot.is_removed());
  });
}

}  // namespace capstan
