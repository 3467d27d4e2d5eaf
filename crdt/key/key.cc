#include "crdt/key/key.h"

#include <algorithm>
#include <array>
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

KeyRoot verified_root(const KeyHead& head, const KeyCells& cells, KeyClock clock) {
  KeyRoot root{head, cells.get(kOwnCell).reg};
  root.head.verify(clock);
  return root;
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

bool accept_all(const CellSummary& /*summary*/) { return true; }

}  // namespace

KeyState whole_key(const KeyHead& head, const KeyCells& cells) {
  KeyState state{head, {}, true};
  cells.scan({}, accept_all, [&](std::string_view element, const KeyCell& cell) {
    state.cells.set(element, cell);
    return true;
  });
  return state;
}

// Every delta has the key's own cell, which decides between the TTLs and has its exact totals.
KeyState key_delta(const KeyHead& head, const KeyCells& cells, const VersionVector& vector) {
  KeyState delta{head, {}, false};
  add_to_delta(delta, kOwnCell, cells.get(kOwnCell), vector);
  const DotSpans known(vector);
  cells.scan(
      {}, [&](const CellSummary& some) { return !known.contains(some.writes); },
      [&](std::string_view element, const KeyCell& cell) {
        if (!cell.is_covered_by(vector)) add_to_delta(delta, element, cell, vector);
        return true;
      });
  return delta;
}

KeyView::KeyView(const KeyHead& head, const KeyCells& cells, KeyClock clock)
    : KeyView(key_mutants::read_waits_for_expiry
                  ? head
                  : settled_head(verified_root(head, cells, clock), {}, clock),
              cells) {}

KeyView::KeyView(const KeyHead& head, const KeyCells& cells)
    : cells_(cells), visible_(head.visible()) {
  if (const KeyTtl* ttl = head.deciding_ttl(cells.get(kOwnCell).reg)) {
    deadline_ = ttl->deadline;
    lease_ = ttl->lease;
  }
}

bool ReplicatedKey::settle(const Dot& dot, KeyClock clock) {
  KeyHead head = settled_head(verified_root(head_, cells_, clock), dot, clock);
  if (head == head_) return false;
  head_ = std::move(head);
  head_.record(dot);
  return true;
}

std::vector<Dot> ReplicatedKey::edges() const {
  std::vector<Dot> all = head_.edges();
  if (upkeep_.snapshot && !key_mutants::snapshot_totals_dropped) {
    for (const auto& [actor, last] : upkeep_.snapshot->hidden.entries())
      all.push_back({actor, last});
  }
  return all;
}

// The answer comes from the heads alone, so it takes no scan of a large key.
bool ReplicatedKey::lacks_parts_for(const KeyHead& merged) const {
  const DotSpans restored = merged.retained().without(head_.retained());
  if (restored.intersects(DotSpans(upkeep_.freed)) && !key_mutants::freed_value_not_fetched) {
    return true;
  }
  const std::vector<Dot> known = edges();
  return std::ranges::any_of(merged.edges(), [&](const Dot& edge) {
    return edge.sequence < head_.writer(edge.actor).counted &&
           std::ranges::find(known, edge) == known.end() && !key_mutants::total_not_fetched;
  });
}

std::optional<ReplicatedKey::Receipt> ReplicatedKey::receive(const Arrival& arrival, const Dot& dot,
                                                             KeyClock clock) {
  const KeyRoot ours = verified_root(head_, cells_, clock);
  const KeyRoot theirs = verified_root(arrival.state.head, arrival.state.cells, clock);
  KeyCell own = cells_.get(kOwnCell);
  own.join(arrival.state.cells.get(kOwnCell), arrival.we_saw, arrival.they_saw);
  KeyHead joined = head_;
  joined.join(arrival.state.head, arrival.we_saw, arrival.they_saw);
  KeyRoot merged{joined, own.reg};
  expire_sides(merged, ours, theirs, dot, clock);
  if (!arrival.state.is_whole && lacks_parts_for(merged.head)) return std::nullopt;

  const bool wrote = merged.head != joined;
  head_ = std::move(merged.head);
  if (wrote) head_.record(dot);
  if (upkeep_.snapshot && !key_mutants::restored_write_collected) {
    upkeep_.snapshot->hidden.meet(head_.hidden_prefix());
  }
  KeyLosses losses({settled_head(ours, dot, clock), arrival.we_saw},
                   {settled_head(theirs, dot, clock), arrival.they_saw}, head_);
  join_cells(arrival, losses);
  return Receipt{wrote, std::move(losses).take()};
}

void ReplicatedKey::join_cells(const Arrival& arrival, KeyLosses& losses) {
  const CellMap& theirs = arrival.state.cells;
  const bool is_whole = arrival.state.is_whole;
  const std::vector<Dot> needed = edges();
  CellChanges changes;
  const auto join = [&](std::string_view element, const KeyCell& ours, const KeyCell& other) {
    if (!is_whole && other.empty()) return losses.compare(element, ours, other, ours);
    KeyCell cell = ours;
    cell.join(other, arrival.we_saw, arrival.they_saw);
    losses.compare(element, ours, other, cell);
    cell.compact(needed);
    const Dot& write = cell.reg.tag.dot;
    if (cell.reg.is_value() && !cell.reg.value) upkeep_.freed.raise(write.actor, write.sequence);
    if (cell != ours) changes.emplace_back(element, std::move(cell));
  };
  const DotSpans at_risk = losses.at_risk();
  cells_.scan(
      {}, [&](const CellSummary& some) { return is_whole || some.live.intersects(at_risk); },
      [&](std::string_view element, const KeyCell& ours) {
        if (theirs.get(element).empty()) join(element, ours, {});
        return true;
      });
  for (const auto& [element, other] : theirs) join(element, cells_.get(element), other);
  for (auto& [element, cell] : changes) cells_.set(element, std::move(cell));
}

void ReplicatedKey::free_values(Sweep& sweep) {
  const DotSpans kept = key_mutants::unverified_expiry_frees ? head_.visible() : head_.retained();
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
bool ReplicatedKey::collect(const VersionVector& stable, const Dot& dot, Sweep& sweep) {
  std::optional<KeyUpkeep::Snapshot>& snapshot = upkeep_.snapshot;
  if (!snapshot || stable.covers(head_.seen())) {
    snapshot = {head_.seen(), head_.cleared(), head_.hidden_prefix()};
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

  bool writes = !head_.cleared().covers(expired) && !stored.empty();
  if (stable.covers(head_.seen()) && head_.visible() == head_.retained() &&
      !KeyView(head_, cells_).exists()) {
    expired = head_.seen();
    writes = !stored.empty() || !head_.ttls().empty();
    if (!writes) head_ = {}, upkeep_ = {};
  }
  if (!writes) return false;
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
      existed_(KeyView(head_, cells_).exists()) {
  if (!existed_ && !key_mutants::empty_key_keeps_ttl) head_.remove_ttls();
  head_.record(tag.dot);
}

// The delete of a string competes with concurrent writes by its timestamp, as a SET does.
void KeyCommand::clear() {
  if (cells_.get(kOwnCell).reg.is_shown(head_.visible())) remove(kOwnCell);
  head_.clear(before_);
  existed_ = false;
}

// An edit of a string repeats the TTL, so that it keeps that TTL if it wins over a concurrent SET.
void KeyCommand::put(std::string_view element, std::string value) {
  if (element != kOwnCell) return write(element, {tag_, {}, false, std::move(value)});
  const KeyView before(head_, cells_);
  const KeyRegister& old = cells_.get(kOwnCell).reg;
  Dot origin = existed_ ? Dot() : tag_.dot;
  if (old.is_shown(before.visible())) {
    origin = old.origin;
  } else if (old.is_shown(head_.retained()) && !key_mutants::overwritten_string_unlisted) {
    loss_ = {KeyLoss::Cause::kExpiry, {}, old.tag.dot, {old.value}};
  }
  write(kOwnCell, {tag_, origin, false, std::move(value)});
  if (before.deadline() != KeyTtl::kNoDeadline && !key_mutants::edit_omits_ttl) {
    renew(before.deadline(), before.lease());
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
  cell.compact(key_.edges());
  elements_.emplace_back(element);
  cells_.set(element, std::move(cell));
}

// The client has not seen an expired value. Its tombstone is backdated, so that it wins over a
// renewal and over no other write.
void KeyCommand::remove(std::string_view element) {
  const KeyRegister& old = cells_.get(element).reg;
  if (!old.is_value()) return write(element, old);
  const Stamp stamp = old.is_shown(head_.visible()) ? tag_.stamp : old.tag.stamp.just_after();
  write(element, {{stamp, tag_.dot}, {}, true});
}

void KeyCommand::renew(std::int64_t deadline, std::int64_t lease) {
  const KeyRegister& own = cells_.get(kOwnCell).reg;
  head_.renew({tag_.dot, deadline, lease, head_.is_cleared(own.tag.dot) ? Dot() : own.origin});
}

KeyState KeyCommand::delta() const {
  KeyState delta{head_, {}, false};
  add_to_delta(delta, kOwnCell, cells_.get(kOwnCell), before_);
  for (const std::string& element : elements_) {
    if (element != kOwnCell) add_to_delta(delta, element, cells_.get(element), before_);
  }
  return delta;
}

void KeyCommand::write(std::string_view element, KeyRegister reg) {
  const KeyCell& old = cells_.get(element);
  CAPSTAN_ASSERT(reg.tag >= old.reg.tag);
  KeyCell cell{std::move(reg), old.slots};
  cell.reset(tag_.dot);
  elements_.emplace_back(element);
  cells_.set(element, std::move(cell));
}

}  // namespace capstan
