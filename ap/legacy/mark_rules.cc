#include "ap/legacy/mark_rules.h"

#include <algorithm>
#include <utility>

#include "ap/wire/mutants.h"
#include "datatypes/element.h"
#include "datatypes/expiry.h"

namespace capstan::ap::legacy {
namespace {

// Takes out of `mark` what is visible in `local` and what `renewal` has seen.
bool spare_renewed(ExpiryMark& mark, const Renewal& renewal, const Cell& local, bool is_key) {
  const Moment& time = renewal.time;
  const bool is_later_grant = is_key && time.fits_any_content() && content_of(local) && mark.value;
  bool spared = mark.hides && (mark.hides == content_of(local) || is_later_grant) &&
                (is_key || !time.seen || time.seen->covers(mark.hides));
  if (spared) mark.restores = std::exchange(mark.hides, {});
  const Counter visible = local.visible_counter();
  Counter rest;
  for (const CounterSlot& hidden : mark.counts.slots()) {
    const CounterSlot* slot = visible.find(hidden.actor);
    if (slot == nullptr || slot->begun != hidden.begun || !slot->live() ||
        slot->seen >= hidden.last || !saw_increments(time, *slot, is_key)) {
      rest.take(hidden);
      continue;
    }
    spared = true;
    // The arriving mark may have replaced that of an earlier window.
    if (const CounterSlot* earlier = local.hidden.find(hidden.actor)) rest.take(*earlier);
  }
  mark.counts = std::move(rest);
  return spared;
}

}  // namespace

bool overrule(ExpiryMark& mark, const std::vector<Renewal>& renewals, const Cell& local,
              RowRole role) {
  bool changed = false;
  for (const Renewal& renewal : renewals) {
    if (!renewal.overrules(mark)) continue;
    changed |= spare_renewed(mark, renewal, local, role != RowRole::kElement);
    if (role == RowRole::kKey) changed |= std::exchange(mark.unanswered, false);
  }
  mark.unsent |= changed;
  return changed;
}

// A seal does not tell what its time had seen.
bool may_overrule(const Moment& time, const Cell& cell, std::int64_t before_ms) {
  return cell.marked && std::ranges::any_of(marks_of(cell.siblings), [&](const auto& at) {
           return at.second.expires() && at.second.ms < before_ms && !follows_mark(time, at.first);
         });
}

std::optional<std::string> written_mark(const Cell& cell, ExpiryMark mark) {
  mark.unsent = false;
  mark.value = mark.restores ? register_contents(cell) : std::nullopt;
  if (!mark.value) mark.restores = {};
  return mark.expires() || mark.restores ? std::optional(encode_mark(mark)) : std::nullopt;
}

ExpiryMark extended_mark(const Cell& cell, const CellPart& part, ExpiryMark mark) {
  ExpiryMark before = combined_mark(cell);
  mark.hides = part.has_register ? cell.tag.dot : before.hides;
  mark.restores = mark.hides ? Dot() : before.restores;
  mark.counts = std::move(before.counts);
  for (CounterSlot slot : part.counter.slots()) {
    slot.seen = slot.last;
    slot.taken = slot.total;
    mark.counts.take(slot);
  }
  return mark;
}

// A needless seal would hide the writes that follow the expiry, so this reads all cells.
bool has_writes_outside(const Table& table, const std::string& key, const ExpiryContext& seen) {
  const std::size_t cells_max = mutants::large_key_sealed ? kSearchedCellsMax : SIZE_MAX;
  return may_have_cell(table, key, cells_max, [&](const Cell& cell, bool is_key) {
    if (!is_key && cell.has_register() && !cell.deletes && !seen.covers(cell.tag.dot)) return true;
    const auto is_outside = [&](const Dot& dot) { return !seen.covers(dot); };
    const Counter counter = visible_part(cell).counter;
    // The answer of a renewal counts as a write of the contents that it has kept.
    return std::ranges::any_of(counter.slots(), is_outside, &CounterSlot::dot) ||
           std::ranges::any_of(cell.siblings.all(), is_outside, &Sibling::dot);
  });
}

// Every expiry and restoration also writes to the key's own row. A result therefore holds until
// that row changes, and a sliding TTL does not read the elements each time.
std::optional<ExpiryContext> expired_writes(const Table& table, const std::string& key,
                                            const Cell& own, const std::vector<Moment>& replaced) {
  if (own.siblings.empty() || mutants::next_window_saves_restored) return std::nullopt;
  std::optional<ExpiryContext> expired;
  const auto add = [&](const ExpiryContext& more) {
    if (!expired) expired = more;
    expired->join(more);
  };
  for (const Moment& time : replaced) {
    if (!time.expired || !time.seen) continue;
    const auto is_known = [&](const Sibling& one) { return time.seen->covers(one.dot); };
    if (std::ranges::all_of(own.siblings.all(), is_known)) return time.expired;
    add(*time.expired);
  }
  for (const Sibling& one : own.siblings.all()) {
    if (one.value) add(decode_mark(*one.value).seen);
  }
  if (!expired || mutants::held_write_counts_expired) return expired;
  const auto exclude = [&](const Cell& cell) {
    const CellPart held = visible_part(cell);
    if (held.has_register) expired->end_before(cell.tag.dot);
    for (const CounterSlot& slot : held.counter.slots()) expired->end_before(slot.dot());
    return !expired->entries().entries().empty();
  };
  exclude(own);
  for (const std::string& collection : live_collections(table, key)) {
    table.scan_live_cells(collection, end_of_collection(collection), is_tombstone,
                          [&](ByteView, ByteView bytes) { return exclude(decode_cell(bytes)); });
  }
  return expired;
}

bool is_persisted(const Table& table, const std::string& key) {
  if (is_element(key)) return false;
  const std::optional<Moment> latest = latest_expiry(applicable_moments(table, key));
  return latest && latest->ms == kNever &&
         (latest->content || !live_collections(table, key).empty() ||
          table.get(Space::kCell, key).transform(decode_cell).value_or(Cell()).live());
}

}  // namespace capstan::ap::legacy
