#include "crdt/key/key.h"

#include <algorithm>
#include <array>
#include <iterator>
#include <utility>

#include "core/util/check.h"
#include "crdt/key/mutants.h"

namespace capstan {
namespace {

using CellChanges = std::vector<std::pair<std::string, KeyCell>>;

// What decides an expiry.
struct KeyRoot {
  KeyHead head;
  const KeyRegister& string;

  const KeyTtl* passed_ttl(KeyClock clock) const {
    const KeyTtl* ttl = head.deciding_ttl(string);
    return ttl != nullptr && ttl->deadline <= clock.now ? ttl : nullptr;
  }
  // An unverified expiry can become the TTL of the string that it hides.
  void expire(const KeyTtl& passed, const Dot& dot, VersionVector writes, KeyClock clock) {
    const Dot origin = writes.covers(string.tag.dot) ? string.origin : Dot();
    head.expire({dot, passed.deadline, passed.lease, origin, {}, std::move(writes)}, clock);
  }
};

KeyRoot verified_root(const KeyHead& head, const KeyRegister& string, KeyClock clock) {
  KeyRoot root{head, string};
  root.head.verify(clock);
  return root;
}

KeyRoot verified_root(const KeyHead& head, const KeyCells& cells, KeyClock clock) {
  return verified_root(head, cells.get(kOwnCell).reg, clock);
}

KeyHead settled_head(KeyRoot root, const Dot& dot, KeyClock clock) {
  if (const KeyTtl* ttl = root.passed_ttl(clock)) root.expire(*ttl, dot, root.head.seen(), clock);
  return std::move(root.head);
}

// Each side expires what it has seen, and not what the other one brings. `merged` is their join.
void expire_sides(KeyRoot& merged, const KeyRoot& ours, const KeyRoot& theirs, const Dot& dot,
                  KeyClock clock) {
  const auto expire = [&](const KeyTtl& ttl, const KeyRoot& side) {
    const KeyRoot& seen_by = key_mutants::expiry_covers_both_sides ? merged : side;
    merged.expire(ttl, dot, seen_by.head.seen(), clock);
  };
  merged.head.verify(clock);
  const KeyTtl* our_ttl = ours.passed_ttl(clock);
  if (our_ttl != nullptr && !key_mutants::merge_before_own_expiry) expire(*our_ttl, ours);
  if (const KeyTtl* ttl = theirs.passed_ttl(clock)) {
    // The message can be late. Only its sender knows whether it has got the renewal in time.
    const auto is_kept = [kept = ours.head.visible()](const KeyTtl& one) {
      return !one.is_unverified_expiry() && kept.contains(one.dot);
    };
    const bool is_renewed = our_ttl == nullptr &&
                            std::ranges::any_of(theirs.head.ttls(), is_kept) &&
                            !key_mutants::late_message_expires;
    if (!is_renewed && !key_mutants::late_ttl_ignored) expire(*ttl, theirs);
  }
  // One side can have ended the TTL that outlasted an earlier one of the other side.
  while (const KeyTtl* passed = merged.passed_ttl(clock)) {
    const KeyTtl ttl = *passed;
    for (const KeyRoot* side : {&ours, &theirs}) {
      const KeyTtl* own = side->head.find(ttl.dot);
      if (own != nullptr && !own->is_unverified_expiry()) expire(ttl, *side);
    }
    CAPSTAN_ASSERT(merged.head.find(ttl.dot) == nullptr);
  }
}

void sweep_cells(KeyCells& cells, ReplicatedKey::Sweep& sweep, const KeyCells::Filter& filter,
                 const auto& change) {
  CAPSTAN_ASSERT(sweep.cells_per_step > 0);
  CellChanges changes;
  std::size_t left = sweep.cells_per_step;
  const std::string first = std::exchange(sweep.next, std::nullopt).value_or("");
  cells.scan(first, filter, [&](std::string_view element, const KeyCell& cell) {
    if (left-- == 0) {
      sweep.next = element;
      return false;
    }
    KeyCell changed = cell;
    change(changed);
    if (changed != cell) changes.emplace_back(element, std::move(changed));
    return true;
  });
  for (auto& [element, cell] : changes) cells.set(element, std::move(cell));
}

void add_to_delta(KeyState& delta, std::string_view element, const KeyCell& cell,
                  const VersionVector& known) {
  const KeyRegister& reg = cell.reg;
  const bool has_value = known.covers(reg.tag.dot);
  delta.cells.set(
      element,
      {{reg.tag, reg.origin, reg.deletes, has_value ? std::nullopt : reg.value}, cell.slots});
}

// A delta that changes only the TTL of a string repeats its register. The join would copy the
// value.
bool repeats_value(const KeyCell& ours, const KeyCell& theirs) {
  return ours.reg.value && ours.reg.tag == theirs.reg.tag && ours.reg.origin == theirs.reg.origin &&
         ours.slots.empty() && theirs.slots.empty();
}

bool has_old_totals(const KeyCell& cell) {
  return std::ranges::any_of(cell.slots,
                             [](const KeySlot& slot) { return slot.totals.size() > 1; });
}

std::vector<Dot> edges_of(const KeyHead& head, const KeyUpkeep& upkeep) {
  std::vector<Dot> all = head.edges();
  all.insert(all.end(), upkeep.reserved.begin(), upkeep.reserved.end());
  if (upkeep.snapshot && !key_mutants::snapshot_totals_dropped) {
    for (const auto& [actor, last] : upkeep.snapshot->hidden.entries())
      all.push_back({actor, last});
  }
  return all;
}

bool lacks_total(const KeyHead& head, const std::vector<Dot>& known, const Dot& edge) {
  return edge.sequence < head.writer(edge.actor).counted && std::ranges::count(known, edge) == 0;
}

// The answer comes from the heads alone, so it takes no scan of a large key. An expiry of the other
// side ends where that side does. nullopt: the state is refused.
std::optional<std::vector<Dot>> edges_for(const KeyHead& head, const KeyUpkeep& upkeep,
                                          const KeyArrival& arrival, std::int64_t until) {
  const KeyHead& theirs = arrival.state.head;
  KeyHead merged = head;
  merged.join(theirs, arrival.we_saw, arrival.they_saw);
  std::vector<Dot> needed = merged.edges();
  if (std::ranges::any_of(theirs.ttls(),
                          [&](const KeyTtl& ttl) { return ttl.deadline <= until; })) {
    for (const KeyHead::Writer& one : theirs.writers()) {
      needed.push_back({one.actor, std::max(one.last, merged.writer(one.actor).cleared)});
    }
  }
  if (arrival.state.is_whole) return needed;
  if (!upkeep.freed.empty() && !key_mutants::freed_value_not_fetched &&
      merged.retained().without(head.retained()).intersects(DotSpans(upkeep.freed))) {
    return std::nullopt;
  }
  const std::vector<Dot> known = edges_of(head, upkeep);
  const bool lacks_any = std::ranges::any_of(needed, [&](const Dot& edge) {
    return lacks_total(head, known, edge) && !key_mutants::total_not_fetched;
  });
  return lacks_any ? std::nullopt : std::optional(std::move(needed));
}

}  // namespace

bool has_dropped_parts(const KeyHead& head, const KeyUpkeep& upkeep) {
  return !upkeep.freed.empty() ||
         std::ranges::any_of(head.writers(), [](const auto& one) { return bool(one.counted); });
}

bool accepts_state(const KeyHead& head, const KeyUpkeep& upkeep, const KeyArrival& arrival,
                   KeyClock clock) {
  return !has_dropped_parts(head, upkeep) || edges_for(head, upkeep, arrival, clock.now);
}

void KeyState::scan_range(const KeyCells& others, const KeyCells::Filter& filter,
                          const KeyCells::Visitor& visit) const {
  others.scan(part ? part->first : kOwnCell, filter,
              [&](std::string_view element, const KeyCell& cell) {
                return covers(element) && visit(element, cell);
              });
}

// Every delta has the key's own cell, which decides between the TTLs and has its exact totals.
KeyState KeyCursor::read(const KeyHead& head, const KeyCells& cells, const VersionVector& vector,
                         std::size_t bytes) {
  constexpr std::size_t kCellBytes = 16;
  is_whole = is_whole || std::ranges::any_of(head.writers(), [&](const KeyHead::Writer& one) {
               return !vector.covers({one.actor, one.repaired}) && !key_mutants::repair_unsent;
             });
  const VersionVector none;
  const VersionVector& known = is_whole ? none : vector;
  const bool is_first = !next;
  if (is_first) first_head = head;
  KeyState state{first_head, {}, is_whole};
  KeyPart range{std::exchange(next, std::nullopt).value_or(std::string(kFirstElement)), {}};
  std::size_t taken = 0;
  const auto take = [&](std::string_view element, const KeyCell& cell) {
    if (cell.is_covered_by(known)) return true;
    if (taken > 0 && taken >= bytes) {
      range.end = element;
      return false;
    }
    add_to_delta(state, element, cell, known);
    taken += element.size() + kCellBytes * (1 + cell.slots.size());
    if (cell.reg.value) taken += cell.reg.value->size();
    return true;
  };
  const auto has_news = [spans = DotSpans(known)](const CellSummary& some) {
    return !spans.contains(some.writes);
  };
  if (range.first == kOwnCell) {
    range.end = kFirstElement;
  } else {
    cells.scan(range.first, has_news, take);
  }
  if (!is_first || !range.end.empty()) state.part = std::move(range);
  const KeyCell& own = cells.get(kOwnCell);
  if (state.continues()) {
    state.part->string = {own.reg.tag, own.reg.origin, own.reg.deletes};
    next = state.part->end;  // after the last range, this names the key's own cell
  } else {
    add_to_delta(state, kOwnCell, own, known);
  }
  return state;
}

KeyState whole_key(const KeyHead& head, const KeyCells& cells) {
  return KeyCursor{true}.read(head, cells, {}, std::numeric_limits<std::size_t>::max());
}

KeyState key_delta(const KeyHead& head, const KeyCells& cells, const VersionVector& vector) {
  return KeyCursor{false}.read(head, cells, vector, std::numeric_limits<std::size_t>::max());
}

KeyView::KeyView(const KeyHead& head, const KeyCells& cells, KeyClock clock) : cells_(cells) {
  if (head.is_settled(clock) || key_mutants::read_waits_for_expiry) {
    read_head(head);
  } else {
    read_head(settled_head(verified_root(head, cells, clock), {}, clock));
  }
}

void KeyView::read_head(const KeyHead& head) {
  visible_ = head.visible();
  if (head.ttls().empty()) return;
  if (const KeyTtl* ttl = head.deciding_ttl(cells_.get(kOwnCell).reg)) {
    deadline_ = ttl->deadline;
    lease_ = ttl->lease;
  }
}

bool ReplicatedKey::settle(const Dot& dot, KeyClock clock) {
  if (head_.is_settled(clock)) return false;
  KeyHead head = settled_head(verified_root(head_, cells_, clock), dot, clock);
  if (head == head_) return false;
  head_ = std::move(head);
  head_.record(dot);
  return true;
}

// The deadline has passed on every clock, so no replica can take this expiry for an early one.
void ReplicatedKey::evict(const Dot& dot, KeyClock clock) {
  KeyRoot root = verified_root(head_, cells_, clock);
  root.expire({}, dot, root.head.seen(), clock);
  head_ = std::move(root.head);
  head_.record(dot);
  head_.record_mark(dot, KeyMark::kEviction);
}

// Every replica seeds the same key, in whatever order the rows arrive.
void ReplicatedKey::seed(const LwwTag& tag, std::string_view element,
                         std::optional<std::string> value) {
  KeyCell cell;
  if (value) cell.reg = {tag, element == kOwnCell ? tag.dot : Dot(), false, std::move(value)};
  cells_.set(element, std::move(cell));
  seed_deadline(tag.dot, head_.ttls().empty() ? KeyTtl::kNoDeadline : head_.ttls()[0].deadline);
}

void ReplicatedKey::seed_deadline(const Dot& dot, std::int64_t deadline) {
  CAPSTAN_ASSERT(dot.sequence == Sequence{1});
  head_ = {};
  if (deadline == KeyTtl::kNoDeadline && cells_.summary().writes.empty()) return;
  head_.record(dot);
  if (deadline != KeyTtl::kNoDeadline) head_.renew({dot, deadline, 0, dot});
}

void ReplicatedKey::load_head(KeyHead head, VersionVector freed) {
  CAPSTAN_ASSERT(head_.writers().empty());
  head_ = std::move(head);
  upkeep_.freed = std::move(freed);
}

void ReplicatedKey::publish_conversion(const Dot& dot) {
  head_.record(dot);
  head_.record_conversion(dot);
}

std::vector<Dot> ReplicatedKey::edges() const { return edges_of(head_, upkeep_); }

// A whole key brings the totals that its sender had. Later increments can still drop ours. A
// reserved edge counts as known, so it must have its total here.
bool ReplicatedKey::reserve_totals(const Arrival& arrival) {
  const std::optional<std::vector<Dot>> needed =
      edges_for(head_, upkeep_, arrival, KeyTtl::kNoDeadline - 1);
  if (!needed) return false;
  if (key_mutants::staged_totals_dropped) return true;
  const std::vector<Dot> known = edges();
  for (Dot edge : *needed) {
    edge.sequence = std::min(edge.sequence, head_.writer(edge.actor).last);
    const bool is_new = std::ranges::count(upkeep_.reserved, edge) == 0;
    if (lacks_total(head_, known, edge) && !key_mutants::reserved_total_assumed) continue;
    const bool is_permanent = edge.sequence == head_.writer(edge.actor).cleared;
    if (edge && !is_permanent && is_new) upkeep_.reserved.push_back(edge);
  }
  return true;
}

// A delta omits the values that we had. Only a TTL that is new here can restore them.
bool ReplicatedKey::reserve_values(const Arrival& arrival) {
  if (arrival.state.is_whole || key_mutants::staged_values_freed) return false;
  DotSpans held;
  for (const KeyTtl& ttl : arrival.state.head.ttls()) {
    const KeyTtl* ours = head_.find(ttl.dot);
    if (ours != nullptr ? *ours == ttl : arrival.we_saw.covers(ttl.dot)) continue;
    for (const DotSpan& span : ttl.held) {
      const KeyHead::Writer here = head_.writer(span.actor);
      held.add({span.actor, std::max(span.after, here.cleared), std::min(span.last, here.last)});
    }
  }
  if (upkeep_.reserved_values.contains(held)) return false;
  for (const DotSpan& span : held) upkeep_.reserved_values.add(span);
  return true;
}

bool ReplicatedKey::release() {
  const bool had_reservation = upkeep_.has_reservation();
  upkeep_.reserved.clear();
  upkeep_.reserved_values.clear();
  return had_reservation;
}

// Call this after each join of the head, which can restore hidden writes.
void ReplicatedKey::narrow_snapshot() {
  if (upkeep_.snapshot && !key_mutants::restored_write_collected) {
    upkeep_.snapshot->hidden.meet(head_.hidden_prefix());
  }
}

// The sender's next write can need its totals. A caller may have accepted that write already.
void ReplicatedKey::finish_join(KeyCell& cell, const KeyHead& theirs, const KeyHead& result) {
  if (has_old_totals(cell)) {
    std::vector<Dot> needed = edges();
    if (&result != &head_ && !key_mutants::part_drops_totals) {
      std::ranges::copy(result.edges(), std::back_inserter(needed));
    }
    if (!key_mutants::senders_totals_dropped) {
      std::ranges::copy(theirs.edges(), std::back_inserter(needed));
      for (const KeyHead::Writer& one : theirs.writers()) needed.push_back({one.actor, one.last});
    }
    cell.compact(needed);
  }
  const Dot& write = cell.reg.tag.dot;
  if (cell.reg.is_value() && !cell.reg.value) upkeep_.freed.raise(write.actor, write.sequence);
}

// Nothing is concurrent with the delta, and nothing has expired, so no write can lose.
void ReplicatedKey::join_successor(const Arrival& arrival) {
  head_.join(arrival.state.head, arrival.we_saw, arrival.they_saw);
  narrow_snapshot();
  for (const auto& [element, other] : arrival.state.cells) {
    const KeyCell& ours = cells_.get(element);
    if (repeats_value(ours, other)) continue;
    KeyCell cell = ours.joined(other, arrival.we_saw, arrival.they_saw);
    finish_join(cell, arrival.state.head, head_);
    if (cell != ours) cells_.set(element, std::move(cell));
  }
}

// WAL replay after a gap can change a key between its parts. The merge then starts from that state.
const KeyHead& ReplicatedKey::head_before(const Arrival& arrival) const {
  if (arrival.before == nullptr || key_mutants::part_forgets_head) return head_;
  KeyHead joined = *arrival.before;
  joined.join(arrival.state.head, arrival.we_saw, arrival.they_saw);
  return joined == head_ ? *arrival.before : head_;
}

std::vector<KeyLoss> ReplicatedKey::join(const Arrival& arrival) {
  const KeyHead& before = head_before(arrival);
  if (!arrival.state.is_whole && before.is_covered_by(arrival.they_saw) && !before.has_expiry() &&
      !arrival.state.head.has_expiry()) {
    join_successor(arrival);
    return {};
  }
  const KeyHead ours = before;
  head_.join(arrival.state.head, arrival.we_saw, arrival.they_saw);
  narrow_snapshot();
  KeyLosses losses({ours, arrival.we_saw}, {arrival.state.head, arrival.they_saw}, head_);
  join_cells(arrival, head_, losses);
  return std::move(losses).take();
}

ReplicatedKey::Receipt ReplicatedKey::merge(const Arrival& arrival, const Dot& dot,
                                            KeyClock clock) {
  const KeyState& state = arrival.state;
  const KeyHead& before = head_before(arrival);
  if (before.is_settled(clock) && state.head.is_settled(clock)) return {false, join(arrival)};
  const KeyRoot ours = verified_root(before, cells_, clock);
  const KeyRoot theirs = verified_root(state.head, state.string(), clock);
  KeyCell own{ours.string, {}};
  own.join({theirs.string, {}}, arrival.we_saw, arrival.they_saw);
  KeyHead joined = head_;
  joined.join(state.head, arrival.we_saw, arrival.they_saw);
  KeyRoot merged{joined, own.reg};
  expire_sides(merged, ours, theirs, dot, clock);
  Receipt receipt;
  if (merged.head != joined) {
    merged.head.record(dot);
    receipt.wrote = !state.continues();
    if (state.continues()) receipt.visible = merged.head.visible();
  }
  head_ = receipt.wrote ? merged.head : joined;
  narrow_snapshot();
  KeyLosses losses({settled_head(ours, dot, clock), arrival.we_saw},
                   {settled_head(theirs, dot, clock), arrival.they_saw}, merged.head);
  join_cells(arrival, receipt.visible ? merged.head : head_, losses);
  receipt.losses = std::move(losses).take();
  return receipt;
}

// `result` is the head after the last part.
void ReplicatedKey::join_cells(const Arrival& arrival, const KeyHead& result, KeyLosses& losses) {
  const CellMap& theirs = arrival.state.cells;
  const bool is_whole = arrival.state.is_whole;
  CellChanges changes;
  const auto join = [&](std::string_view element, const KeyCell& ours, const KeyCell& other) {
    if (!is_whole && other.empty()) return losses.compare(element, ours, other, ours);
    KeyCell cell = ours.joined(other, arrival.we_saw, arrival.they_saw);
    losses.compare(element, ours, other, cell);
    if (other.empty() && cell == ours) return;  // a scan may also have skipped it
    finish_join(cell, arrival.state.head, result);
    if (cell != ours) changes.emplace_back(element, std::move(cell));
  };
  const DotSpans at_risk = losses.at_risk();
  const DotSpans may_be_collected = is_whole ? DotSpans(arrival.they_saw) : DotSpans();
  arrival.state.scan_range(
      cells_,
      [&](const CellSummary& some) {
        return some.writes.intersects(may_be_collected) || some.live.intersects(at_risk);
      },
      [&](std::string_view element, const KeyCell& ours) {
        if (theirs.get(element).empty()) join(element, ours, {});
        return true;
      });
  for (const auto& [element, other] : theirs) join(element, cells_.get(element), other);
  for (auto& [element, cell] : changes) cells_.set(element, std::move(cell));
}

void ReplicatedKey::free_values(Sweep& sweep) {
  DotSpans kept = key_mutants::unverified_expiry_frees ? head_.visible() : head_.retained();
  for (const DotSpan& span : upkeep_.reserved_values.without(DotSpans(head_.cleared()))) {
    kept.add(span);
  }
  const auto has_hidden = [&](const CellSummary& some) { return !kept.contains(some.live); };
  sweep_cells(cells_, sweep, has_hidden, [&](KeyCell& cell) {
    const Dot write = cell.reg.tag.dot;
    if (!cell.reg.value || kept.contains(write)) return;
    cell.reg.value.reset();
    upkeep_.freed.raise(write.actor, write.sequence);
    if (key_mutants::freeing_drops_tag) cell.reg = {};
  });
}

// A replica drops only the writes that a stable delete covers. All replicas therefore agree that a
// renewal from an old copy of a data directory cannot restore them.
bool ReplicatedKey::collect(const VersionVector& received, const VersionVector& stable,
                            const Dot& dot, Sweep& sweep) {
  std::optional<KeyUpkeep::Snapshot>& snapshot = upkeep_.snapshot;
  VersionVector commands = head_.seen();
  commands.meet(received);
  if (!snapshot || stable.covers(commands)) {
    snapshot = {commands, head_.cleared(), head_.hidden_prefix()};
    snapshot->cleared.meet(commands);
  }
  const bool is_stable = stable.covers(snapshot->seen) || key_mutants::unstable_state_collected;
  const VersionVector deleted = is_stable ? snapshot->cleared : VersionVector();
  VersionVector expired = is_stable ? snapshot->hidden : VersionVector();
  const VersionVector& dropped = key_mutants::expiry_collected_directly ? expired : deleted;
  const auto has_garbage = [old = DotSpans(dropped),
                            all = DotSpans(stable)](const CellSummary& some) {
    return some.writes.intersects(old) || some.tombstones.intersects(all);
  };
  sweep_cells(cells_, sweep, has_garbage, [&](KeyCell& cell) { cell.collect(stable, dropped); });
  if (sweep.next) return false;
  if (is_stable) snapshot.reset();
  const DotSpans stored = cells_.summary().writes;
  head_.forget(deleted, stored);
  expired.meet(head_.seen());

  bool writes = !head_.cleared().covers(expired) && !stored.empty();
  if (stable.covers(head_.seen()) && head_.visible() == head_.retained() &&
      !KeyView(head_, cells_).exists()) {
    expired = head_.seen();
    writes = !stored.empty() || !head_.ttls().empty();
    if (!writes) head_ = {}, upkeep_ = {};
  }
  if (!writes || !dot) return writes;
  head_.clear(expired);
  head_.record(dot);
  return true;
}

// A key that has lost its last element has lost its TTL too.
KeyCommand::KeyCommand(ReplicatedKey key, const LwwTag& tag)
    : key_(key),
      head_(key.head_),
      cells_(key.cells_),
      tag_(tag),
      before_(head_.seen()),
      existed_(cells_.count(head_.visible()) > 0) {
  if (!existed_ && !key_mutants::empty_key_keeps_ttl) head_.remove_ttls();
  head_.record(tag.dot);
}

// The delete of a string competes with concurrent writes by its timestamp, as a SET does.
void KeyCommand::clear() {
  if (cells_.get(kOwnCell).reg.is_shown(head_.visible())) remove(kOwnCell);
  delete_writes(before_);
  existed_ = false;
}

// A string has its tombstone or its successor to show who has deleted it.
void KeyCommand::delete_writes(const VersionVector& writes) {
  if (cells_.count(head_.visible()) > 0) head_.record_delete(tag_.dot);
  head_.clear(writes);
}

// An edit of a string repeats the TTL, so that it keeps that TTL if it wins over a concurrent SET.
void KeyCommand::put(std::string_view element, std::string value) {
  if (element != kOwnCell) return write(element, {tag_, {}, false, std::move(value)});
  const KeyRegister& old = cells_.get(kOwnCell).reg;
  const KeyTtl* ttl = head_.deciding_ttl(old);
  Dot origin = existed_ ? Dot() : tag_.dot;
  if (old.is_shown(head_.visible())) {
    origin = old.origin;
  } else if (old.is_value() && old.is_shown(head_.retained()) &&
             !key_mutants::overwritten_string_unlisted) {
    loss_ = {KeyLoss::Cause::kExpiry, {}, old.tag.dot, {old.value}, old.tag.stamp, old.origin};
  }
  write(kOwnCell, {tag_, origin, false, std::move(value)});
  if (ttl != nullptr && ttl->deadline != KeyTtl::kNoDeadline && !key_mutants::edit_omits_ttl) {
    renew(ttl->deadline, ttl->lease);
  }
}

void KeyCommand::add(std::string_view element, const Amount& by, CounterKind kind) {
  KeyCell cell = cells_.get(element);
  const KeyHead::Writer own = head_.writer(tag_.dot.actor);
  const Sequence deleted =
      key_mutants::expiry_restarts_slot ? std::max(own.cleared, own.expired) : own.cleared;
  if (cell.add(tag_.dot, by, kind, deleted) && element != kOwnCell) {
    head_.record_increment(tag_.dot);
  }
  if (has_old_totals(cell)) cell.compact(key_.edges());
  if (element != kOwnCell) elements_.emplace_back(element);
  cells_.set(element, std::move(cell));
}

// The client has not seen an expired value. Its tombstone is backdated, so that it wins over a
// renewal and over no other write.
void KeyCommand::remove(std::string_view element) {
  const KeyRegister& old = cells_.get(element).reg;
  if (!old.is_value()) return write(element, KeyRegister(old));
  const Stamp stamp = old.is_shown(head_.visible()) ? tag_.stamp : old.tag.stamp.just_after();
  write(element, {{stamp, tag_.dot}, {}, true});
}

void KeyCommand::renew(std::int64_t deadline, std::int64_t lease) {
  const KeyRegister& own = cells_.get(kOwnCell).reg;
  head_.renew({tag_.dot, deadline, lease, head_.is_cleared(own.tag.dot) ? Dot() : own.origin});
}

// A string keeps its origin, and so its TTL.
void KeyCommand::restamp(std::string_view element, std::optional<std::string> value) {
  KeyCell cell = cells_.get(element);
  const bool is_edit = cell.reg.is_shown(head_.visible());
  const Dot origin = is_edit ? cell.reg.origin : element == kOwnCell ? tag_.dot : Dot();
  const bool deletes = !value;
  cell.reg = {tag_, deletes ? Dot() : origin, deletes, std::move(value)};
  if (element != kOwnCell) elements_.emplace_back(element);
  cells_.set(element, std::move(cell));
}

void KeyCommand::join_slot(std::string_view element, const KeySlot& slot) {
  head_.include(span_of(slot.dot()));
  KeyCell cell = cells_.get(element);
  KeyCell other;
  other.slots.push_back(slot);
  cell.join(other, {}, {});
  head_.record_repair(tag_.dot);
  if (element != kOwnCell) elements_.emplace_back(element);
  cells_.set(element, std::move(cell));
}

void KeyCommand::write(std::string_view element, KeyRegister&& reg) {
  const KeyCell& old = cells_.get(element);
  CAPSTAN_ASSERT(reg.tag >= old.reg.tag);
  KeyCell cell{std::move(reg), old.slots};
  cell.reset(tag_.dot);
  if (element != kOwnCell) elements_.emplace_back(element);
  cells_.set(element, std::move(cell));
}

}  // namespace capstan
